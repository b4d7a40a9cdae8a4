package node

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/record"
)

// The files of a new topic are made by its own settings, which the image that shows the topic is the first to have.
func TestFirstFilesFollowTheTopic(t *testing.T) {
	n := dataNode(t, "")
	dialNode(t, n).topic("t", 1, "segment.index.bytes", "1024")
	info, err := n.options.FS.Stat("data/t-0/00000000000000000000.index")
	if err != nil {
		t.Fatal(err)
	}
	if size := info.Size(); size != 1024 {
		t.Errorf("the first index is made with %d bytes, want segment.index.bytes, 1024", size)
	}
}

func TestMaxDecompressedMessageBytes(t *testing.T) {
	c := &shareMember{dataClient: dialNode(t, dataNode(t, ""))}
	c.topic("t", 1, "max.decompressed.message.bytes", "100000")
	produce := func(codec record.Codec, size int, want *kerr.Error) {
		t.Helper()
		batch := pack(t, func(b *record.Builder) { b.Codec = codec }, "small", strings.Repeat("x", size))
		c.expects(&kmsg.ProduceRequest{Version: 9, Acks: 1, Topics: []kmsg.ProduceRequestTopic{
			{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
		}}, want)
	}
	produce(record.Gzip, 99_900, nil)
	produce(record.Gzip, 100_000, kerr.InvalidRecord)
	produce(record.Zstd, 5_000_000, kerr.InvalidRecord)
	produce(record.None, 200_000, nil)
}
