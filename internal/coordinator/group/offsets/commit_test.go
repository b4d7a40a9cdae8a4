package offsets

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// The memory of a commit follows its records, whatever the first of them, or an earlier commit, was like.
func TestCommitRecordsMemory(t *testing.T) {
	id := kmeta.UUID{1}
	recs := []kmeta.Record{
		&kmeta.TopicRecord{Name: "orders", TopicID: id},
		&kmeta.PartitionRecord{TopicID: id, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1},
	}
	image, _, err := metadata.NewReplayer(metadata.Empty()).Replay(recs, 1, 1)
	if err != nil {
		t.Fatal(err)
	}
	s := NewStore(&core.Env{Image: func() *metadata.Image { return image }}, &Config{MaxMetadataBytes: 4096})
	note := strings.Repeat("n", 4000)
	c := &Commit{}
	commit := func(partitions int, note *string) (bytes int) {
		all := make([]kmsg.OffsetCommitRequestTopicPartition, partitions)
		all[0].Metadata = note
		c.Request = kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1, RetentionTimeMillis: -1,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "orders", Partitions: all}}}
		e := s.Commit(time.UnixMilli(1), c, core.Permission{}, func(*kmsg.OffsetCommitResponse) {})
		if len(e.Records) != partitions {
			t.Fatalf("%d records, want %d", len(e.Records), partitions)
		}
		bytes = cap(c.w.buf)
		c.Reset()
		return bytes
	}
	for _, partitions := range []int{2000, 1} {
		if got := commit(partitions, &note); got > commitKeptMax {
			t.Errorf("%d partitions: %d bytes at once", partitions, got)
		}
	}
}
