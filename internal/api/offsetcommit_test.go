package api

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/kafkatest"
	"github.com/quire-log/quire/internal/wire"
)

// FuzzCommitWalk: what is walked by hand is what kmsg reads, whatever request the memory served before.
func FuzzCommitWalk(f *testing.F) {
	for version := int16(2); version <= 10; version++ {
		f.Add(version, kafkatest.OffsetCommit(version, "g", 2, 3).AppendTo(nil))
		f.Add(version, append(kafkatest.OffsetCommit(version, "g", 1, 1).AppendTo(nil), 0))
	}
	f.Fuzz(func(t *testing.T, version int16, body []byte) {
		if version < 2 || version > 10 || len(body) > commitWalkedMax {
			return
		}
		req := wire.NewRequest(int16(kmsg.OffsetCommit), version, nil, body)
		var want kmsg.OffsetCommitRequest
		err := req.Decode(&want)
		used := new(Groups).takeCommitCall()
		if !used.walk(wire.NewRequest(int16(kmsg.OffsetCommit), 9, nil, kafkatest.OffsetCommit(9, "before", 3, 2).AppendTo(nil))) {
			t.Fatal("a sound request is not walked")
		}
		used.Reset()
		for what, c := range map[string]*commitCall{"new": new(commitCall), "used": used} {
			switch {
			case !c.walk(req): // kmsg decides
			case err != nil:
				t.Errorf("%s: walked, and kmsg says %v", what, err)
			default:
				if d := cmp.Diff(want, c.Request, cmpopts.EquateEmpty(), cmpopts.IgnoreTypes(kmsg.Tags{})); d != "" {
					t.Errorf("%s: %s", what, d)
				}
			}
		}
	})
}

// Every sound request is walked.
func TestCommitWalk(t *testing.T) {
	for version := int16(2); version <= 10; version++ {
		for _, shape := range [][2]int{{0, 0}, {1, 0}, {1, 1}, {3, 7}} {
			r := kafkatest.OffsetCommit(version, "g", shape[0], shape[1])
			if version >= 8 {
				r.UnknownTags.Set(9, []byte("tag"))
			}
			if !new(commitCall).walk(wire.NewRequest(int16(kmsg.OffsetCommit), version, nil, r.AppendTo(nil))) {
				t.Errorf("v%d, %v topics and partitions: not walked", version, shape)
			}
		}
	}
}

// What a call keeps is bounded by the largest request that it served, not by the sum of their shapes.
func TestCommitMemory(t *testing.T) {
	c := new(Groups).takeCommitCall()
	for large := range 100 {
		r := kafkatest.OffsetCommit(9, "g", 100, 0)
		r.Topics[large].Partitions = kafkatest.OffsetCommit(9, "g", 1, 300).Topics[0].Partitions
		if !c.walk(wire.NewRequest(int16(kmsg.OffsetCommit), 9, nil, r.AppendTo(nil))) {
			t.Fatal("not walked")
		}
		if got := c.Request.Topics[large].Partitions; len(got) != 300 || got[299].Offset != 299 {
			t.Fatalf("%d partitions", len(got))
		}
		c.Reset()
		clear(c.parts)
		c.notes, c.parts = c.notes[:0], c.parts[:0]
	}
	kept := cap(c.parts)
	for _, rt := range c.Request.Topics[:cap(c.Request.Topics)] {
		kept += cap(rt.Partitions)
	}
	if kept > 1000 {
		t.Errorf("room for %d partitions is kept", kept)
	}
}
