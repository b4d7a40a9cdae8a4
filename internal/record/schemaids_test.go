package record

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/quire-log/quire/internal/testing/must"
)

type notingCheck struct {
	wantsWhole bool
	seen       []string
}

func (c *notingCheck) Reserve(int) bool { return c.wantsWhole }

func (c *notingCheck) Check(_ int32, key, value *SchemaField) string {
	for _, f := range []*SchemaField{key, value} {
		c.seen = append(c.seen, fmt.Sprintf("%v %.17x", f.ID == nil, f.ID))
		if c.wantsWhole {
			c.seen = append(c.seen, fmt.Sprint(f.IsCut, crc32.ChecksumIEEE(f.Data)))
		}
	}
	return ""
}

func TestASchemaCheckSeesEachIDHoweverLargeTheRecordIs(t *testing.T) {
	field := rapid.Custom(func(t *rapid.T) []byte {
		size := rapid.SampledFrom([]int{-1, 0, 5, windowBytes - 9, 2 * windowBytes}).Draw(t, "size")
		if size < 0 {
			return nil
		}
		return bytes.Repeat([]byte{rapid.Byte().Draw(t, "byte")}, size)
	})
	names := rapid.SliceOfN(rapid.SampledFrom([]string{KeySchemaHeader, ValueSchemaHeader, ValueSchemaHeader + "s"}), 0, 3)
	rapid.Check(t, func(t *rapid.T) {
		got := notingCheck{wantsWhole: rapid.Bool().Draw(t, "whole")}
		want := got
		b := NewBuilder()
		b.Codec = rapid.SampledFrom([]Codec{None, LZ4}).Draw(t, "codec")
		for range 3 {
			r := Record{Key: field.Draw(t, "key"), Value: field.Draw(t, "value")}
			ids := map[string][]byte{KeySchemaHeader: r.Key, ValueSchemaHeader: r.Value}
			for _, name := range names.Draw(t, "headers") {
				h := Header{Key: name, Value: field.Draw(t, "header")}
				if r.Headers = append(r.Headers, h); ids[name] != nil && h.Value != nil {
					ids[name] = h.Value
				}
			}
			b.Add(r)
			want.Check(0, &SchemaField{Data: r.Key, ID: ids[KeySchemaHeader]}, &SchemaField{Data: r.Value, ID: ids[ValueSchemaHeader]})
		}
		must.Get(Validate(must.Get(b.Batch(nil)), Rules{MaxBytes: math.MaxInt32, Schemas: &got}, nil))
		if !slices.Equal(got.seen, want.seen) {
			t.Fatalf("got %q, want %q", got.seen, want.seen)
		}
	})
}
