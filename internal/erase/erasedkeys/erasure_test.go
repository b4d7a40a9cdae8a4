package erasedkeys

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/record"
)

func request(id string, end Position, keys ...string) *Request {
	r := &Request{ID: id, Version: version, Topic: "t", TopicID: [16]byte{1}, Time: 100, Salt: "s", Ends: []Position{end}}
	for _, key := range keys {
		d := DigestOf(r.Salt, []byte(key))
		r.Digests = append(r.Digests, d[:]...)
	}
	return r
}

func batch(t testing.TB, at Position, keys ...string) []byte {
	b := record.NewBuilder()
	b.BaseOffset, b.LeaderEpoch, b.Codec = at.Offset, at.Epoch, record.LZ4
	for _, key := range keys {
		b.Add(record.Record{Timestamp: 7, Key: []byte(key), Value: []byte("v")})
	}
	out, err := b.Batch(nil)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// describe lists each batch as FIRST-LAST, with its records as OFFSET:KEY@TIME.
func describe(t testing.TB, batches []byte) string {
	var words []string
	for r := (record.Reader{}); len(batches) > 0; {
		e, err := record.FirstEntry(batches)
		if err != nil || e.Check() != nil || r.ResetEntry(e, 1<<20) != nil {
			t.Fatalf("a batch is invalid: %v", err)
		}
		for words, batches = append(words, fmt.Sprintf("%d-%d", e.BaseOffset(), e.LastOffset())), batches[len(e):]; r.Next(); {
			words = append(words, fmt.Sprintf("%d:%s@%d", r.Record().Offset, r.Record().Key, r.Record().Timestamp))
		}
	}
	return strings.Join(words, " ")
}

func TestWhatARequestCovers(t *testing.T) {
	set := NewSet(request("1", Position{5, 10}, "a"), request("2", Position{5, 20}, "b"))
	for at, want := range map[Position]string{
		{5, 0}:  "0-2 2:c@7",
		{5, 10}: "10-12 10:a@7 12:c@7",
		{5, 20}: "20-22 20:a@7 21:b@7 22:c@7",
		{4, 90}: "90-92 92:c@7",          // a replica that has diverged
		{6, 0}:  "0-2 0:a@7 1:b@7 2:c@7", // written again after an unclean election
	} {
		if got, _ := set.Filter(0).Batches(batch(t, at, "a", "b", "c")); describe(t, got) != want {
			t.Errorf("at %v: %s, want %s", at, describe(t, got), want)
		}
	}
	if _, changed := set.Filter(1).Batches(batch(t, Position{}, "a")); changed {
		t.Error("a partition that was added later is covered")
	}
}

func TestBatchKeepsTheTimeOfItsAppend(t *testing.T) {
	b := record.Batch(batch(t, Position{}, "a", "b"))
	b.SetMaxTimestamp(3, false)
	if got, _ := NewSet(request("1", Position{1, 0}, "a")).Filter(0).Batches(b); describe(t, got) != "0-1 1:b@7" || record.Batch(got).MaxTimestamp() != 3 {
		t.Errorf("got %s, dated %d", describe(t, got), record.Batch(got).MaxTimestamp())
	}
}

// message is of format 1.
func message(offset Offset, attributes byte, key string, value []byte) []byte {
	body := binary.BigEndian.AppendUint64([]byte{1, attributes}, 9)
	body = append(binary.BigEndian.AppendUint32(body, uint32(len(key))), key...)
	body = append(binary.BigEndian.AppendUint32(body, uint32(len(value))), value...)
	head := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, uint64(offset)), uint32(4+len(body)))
	return append(binary.BigEndian.AppendUint32(head, crc32.ChecksumIEEE(body)), body...)
}

func TestOldMessageFormats(t *testing.T) {
	inner, err := record.Compress(nil, slices.Concat(message(0, 0, "a", nil), message(1, 0, "b", nil), message(2, 0, "a", nil)), record.Gzip, record.DefaultLevel)
	if err != nil {
		t.Fatal(err)
	}
	log := slices.Concat(message(0, 0, "a", nil), message(1, 0, "b", nil), message(4, byte(record.Gzip), "", inner))
	got, _ := NewSet(request("1", Position{3, 0}, "a")).Filter(0).Batches(log)
	if want := "0-0 1-1 1:b@9 2-4 3:b@9"; describe(t, got) != want {
		t.Errorf("got %s, want %s", describe(t, got), want)
	}
}

func TestUndecodableBatchStaysAndIsReported(t *testing.T) {
	b := record.Batch(batch(t, Position{}, "a"))
	b[record.HeaderSize]++
	b.SetProducer(-1, -1, -1) // which renews the checksum
	f := NewSet(request("1", Position{1, 0}, "a")).Filter(0)
	if got, _ := f.Batches(b); !bytes.Equal(got, b) || f.Fault == nil {
		t.Errorf("the fault is %v", f.Fault)
	}
}

func TestRequestsAsConfigs(t *testing.T) {
	var keys []string
	for i := range 5000 {
		keys = append(keys, fmt.Sprint("secret", i))
	}
	want := request("abc", Position{1, 2}, keys...)
	configs, err := want.Configs("p.")
	if err != nil || len(configs) < 3 || strings.Contains(fmt.Sprint(configs), "secret") {
		t.Fatal(len(configs), err)
	}
	if got, err := Parse("p.", configs); err != nil || len(got) != 1 || !reflect.DeepEqual(got[0], want) {
		t.Fatal(len(got), err)
	}
	for key := range configs {
		partial := maps.Clone(configs)
		delete(partial, key)
		if got, err := Parse("p.", partial); err == nil || len(got) != 0 {
			t.Errorf("a request without %s was read", key)
		}
	}
}

func TestForRestore(t *testing.T) {
	g, after := NewRegistry([]*Request{request("1", Position{5, 10}, "a")}), Position{5, 10}
	if own := g.ForRestore([16]byte{1}, 200, "other"); !own.Covers(0, Position{5, 9}) || own.Covers(0, after) {
		t.Error("the source's own request must apply up to its position")
	}
	if !g.ForRestore([16]byte{2}, 100, "t").Covers(3, after) {
		t.Error("a request for a topic of the same name must apply to an older backup")
	}
	if g.ForRestore([16]byte{2}, 101, "t") != nil || g.ForRestore([16]byte{2}, 100, "other") != nil {
		t.Error("it must not apply to a newer backup, or to another name")
	}
}

func FuzzFilter(f *testing.F) {
	f.Add(slices.Concat(batch(f, Position{}, "a", "b"), message(2, 0, "a", nil)), `{"version":1}`)
	set := NewSet(request("1", Position{1, 0}, "a"))
	f.Fuzz(func(t *testing.T, batches []byte, text string) {
		if requests, err := Parse("", map[string]string{"x.0": text}); (err == nil) != (len(requests) == 1) {
			t.Fatal(requests, err)
		}
		once, _ := set.Filter(0).Batches(batches)
		if _, changed := set.Filter(0).Batches(once); changed {
			t.Fatal("a second pass found more")
		}
	})
}

func TestAStreamedKeyIsErasedByAllOfItsBytes(t *testing.T) {
	long := strings.Repeat("k", 5<<20)
	b := batch(t, Position{}, long+"a", "short", long+"b")
	if n := NewSet(request("1", Position{1, 0}, long+"b")).Filter(0).Count(b); n != 1 {
		t.Errorf("%d records have the key", n)
	}
	got, _ := NewSet(request("1", Position{1, 0}, long+"a", long+"b")).Filter(0).Batches(b)
	if left := describe(t, got); left != "0-2 1:short@7" {
		t.Errorf("left: %s", left)
	}
}
