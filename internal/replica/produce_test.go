package replica

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/must"
)

// ledWithFollower returns a partition that this node leads, with broker 2 in its ISR.
func ledWithFollower(t *testing.T) (*cluster, *Partition) {
	c, id := newCluster(t), kmeta.RandomUUID()
	c.apply(&kmeta.TopicRecord{Name: "t", TopicID: id}, &kmeta.PartitionRecord{
		TopicID: id, Replicas: []int32{self, 2}, ISR: []int32{self, 2}, Leader: self, Directories: make([]kmeta.UUID, 2),
	})
	return c, c.m.Partition("t", 0)
}

func produceOne(t *testing.T, p *Partition, acks int16) Ack {
	t.Helper()
	result, err := p.Produce(t.Context(), &Write{Batch: batchOf(t, "v"), Acks: acks})
	must.Succeed(t, err)
	return result.Ack
}

// keeps I27
func TestAnAckWaitsForTheFollowerOnlyWithAcksAll(t *testing.T) {
	_, p := ledWithFollower(t)
	if ack := produceOne(t, p, 1); ack.Pending() {
		t.Error("acks=1 waits on a log that is not durable")
	}
	ack := produceOne(t, p, -1)
	if due, err := ack.Due(); due || err != nil {
		t.Fatalf("before the follower has the batch: %v, %v", due, err)
	}
	w := NewWaiter()
	defer w.Stop()
	ack.Watch(w)
	readAt(t, p, followerReader(), 2)
	if due, err := ack.Due(); !due || err != nil || len(w.C) == 0 {
		t.Errorf("after the follower has the batch: %v, %v, %d wakes", due, err, len(w.C))
	}
}

func TestAnAckHasAnUnknownOutcomeUnderAnotherLeader(t *testing.T) {
	c, p := ledWithFollower(t)
	ack := produceOne(t, p, -1)
	c.apply(moved(p.TopicID(), 0, -1))
	if due, err := ack.Due(); due || !errors.Is(err, kerr.RequestTimedOut) {
		t.Errorf("%v, %v", due, err)
	}
}

func TestProduceRefusesBeforeItAppends(t *testing.T) {
	_, p := ledWithFollower(t)
	for want, w := range map[error]Write{ErrInterrupted: {VerifiedIn: new(storage.Log)}, ErrOvertakes: {Overtakes: true}} {
		w.Batch, w.Acks = batchOf(t, "v"), 1
		if _, err := p.Produce(t.Context(), &w); !errors.Is(err, want) || p.Log().EndOffset() != 0 {
			t.Errorf("got %v, want %v; the log ends at %d", err, want, p.Log().EndOffset())
		}
	}
}
