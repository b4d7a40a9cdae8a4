package checkpoint

import (
	"bytes"
	"maps"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestLogStartCopyIsRightOrIgnored(t *testing.T) {
	mem, want := vfs.NewMem(), map[TopicPartition]Offset{{Topic: "a"}: 100, {Topic: "b", Partition: 7}: 31}
	must.Succeed(t, mem.MkdirAll("data", 0o755))
	must.Succeed(t, WriteLogStarts(mem, "data", want))
	read := func() map[TopicPartition]Offset {
		got, err := ReadLogStartCopy(mem, "data")
		must.Succeed(t, err)
		return got
	}
	if stored, err := ReadOffsets(mem, "data/"+LogStartFile); err != nil || !maps.Equal(stored, want) || !maps.Equal(read(), want) {
		t.Fatalf("the checkpoint has %v (%v), and its copy %v", stored, err, read())
	}
	intact, err := vfs.ReadFile(mem, "data/"+LogStartCopy)
	must.Succeed(t, err)
	for bit := range 8 * len(intact) {
		flipped := bytes.Clone(intact)
		flipped[bit/8] ^= 1 << (bit % 8)
		for _, damaged := range [][]byte{flipped, intact[:bit/8]} {
			must.Succeed(t, vfs.WriteFile(mem, "data/"+LogStartCopy, damaged))
			if got := read(); got != nil && !maps.Equal(got, want) {
				t.Fatalf("%q is read as %v", damaged, got)
			}
		}
	}

	must.Succeed(t, WriteLogStarts(mem, "data", want))
	must.Succeed(t, vfs.WriteFile(mem, "data/"+LogStartFile, AppendOffsets(nil, nil))) // as Kafka and older releases write it
	if got := read(); got != nil {
		t.Errorf("the copy outlives a write of another program: %v", got)
	}
}
