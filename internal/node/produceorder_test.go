package node

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/kafkatest"
)

// expectProduce writes one record of an idempotent producer to a topic. want is nil if the broker must accept it.
func (c *dataClient) expectProduce(topic string, producer int64, sequence int32, want error) {
	c.t.Helper()
	batch := pack(c.t, func(b *record.Builder) { b.ProducerID, b.ProducerEpoch, b.BaseSequence = producer, 0, sequence }, "value")
	p := c.ask(kafkatest.Produce(9, topic, [16]byte{}, -1, batch)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	if got := kerr.ErrorForCode(p.ErrorCode); !errors.Is(got, want) {
		c.t.Fatalf("sequence %d of producer %d to %s: %v, want %v", sequence, producer, topic, got, want)
	}
}

// keeps api I6
func TestNoBatchOvertakesOneThatCameBeforeItsTopic(t *testing.T) {
	guardtest.Require(t, guard.RepeatedRefusal)
	c := dialNode(t, startNode(t))
	c.expectProduce("t", 1, 0, kerr.UnknownTopicOrPartition)
	c.topic("t", 1)
	c.topic("other", 1)
	c.expectProduce("t", 2, 7, nil)
	c.expectProduce("other", 1, 7, nil)
	for behind := range int32(4) {
		c.expectProduce("t", 1, 1+behind, kerr.UnknownTopicOrPartition)
	}
	for sequence := range int32(6) {
		c.expectProduce("t", 1, sequence, nil)
	}
}

// Kafka lets an unknown producer begin at any sequence, so an old refusal may cost it only a retry.
func TestAProducerNeedNotRetryARefusedBatch(t *testing.T) {
	c := dialNode(t, startNode(t))
	c.expectProduce("t", 1, 0, kerr.UnknownTopicOrPartition)
	c.topic("t", 1)
	c.expectProduce("t", 1, 50, kerr.UnknownTopicOrPartition)
	c.expectProduce("t", 1, 50, nil)
}

func TestAProducerThatNeverRetriesLosesOnlyItsBatchesInFlight(t *testing.T) {
	c := dialNode(t, startNode(t))
	c.expectProduce("t", 1, 0, kerr.UnknownTopicOrPartition)
	c.topic("t", 1)
	for behind := range int32(4) {
		c.expectProduce("t", 1, 1+behind, kerr.UnknownTopicOrPartition)
	}
	c.expectProduce("t", 1, 5, nil)
}

// keeps api I6
func TestOnlyAnUnknownProducerGetsARefusalRepeated(t *testing.T) {
	var full atomic.Bool
	fs := vfs.NewMem()
	guardtest.Expect(t, guardtest.FullDisk...)
	fs.FailEvery(syscall.ENOSPC, func(op, name string) bool {
		return full.Load() && op == "write" && strings.Contains(name, "/t-0/") && strings.HasSuffix(name, ".log")
	})
	c := dialNode(t, startWith(t, Options{FS: fs, Properties: local("disk.reserve.bytes", "0")}))
	c.topic("t", 1)
	for i, want := range []error{kerr.KafkaStorageError, kerr.OutOfOrderSequenceNumber} {
		first := int32(2 * i)
		full.Store(true)
		c.expectProduce("t", 1, first, kerr.KafkaStorageError)
		full.Store(false)
		c.expectProduce("t", 1, first+1, want)
		c.expectProduce("t", 1, first, nil)
		c.expectProduce("t", 1, first+1, nil)
	}
}
