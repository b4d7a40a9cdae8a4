package stray

import (
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/must"
)

// self is the broker that has the directory, and ownEpoch the last leader epoch in which it had the replica.
const self, ownEpoch = 1, 5

var topicID = kmeta.UUID{1}

func ids(of ...int32) []int32 { return of }

// partition has the first member of its ISR as its leader.
func partition(replicas, isr []int32, adding ...int32) *kmeta.PartitionRecord {
	return &kmeta.PartitionRecord{
		TopicID: topicID, Replicas: replicas, ISR: isr, AddingReplicas: adding, Leader: isr[0], LeaderEpoch: ownEpoch,
		Directories: make([]kmeta.UUID, len(replicas)),
	}
}

// reassigned is the change that leaves a partition with these replicas.
func reassigned(replicas, isr []int32) kmeta.Record {
	r := kmeta.NewPartitionChangeRecord()
	r.TopicID, r.Replicas, r.ISR, r.Leader, r.AddingReplicas = topicID, replicas, isr, isr[0], []int32{}
	r.Directories = make([]kmeta.UUID, len(replicas))
	return r
}

// replay creates the topic t with a partition, and then replays each change as a batch of its own.
func replay(t *testing.T, p *kmeta.PartitionRecord, changes ...kmeta.Record) (*metadata.Image, *Deletions) {
	batches := [][]kmeta.Record{append(metadata.BootstrapRecords(), &kmeta.TopicRecord{Name: "t", TopicID: topicID}, p)}
	for _, change := range changes {
		batches = append(batches, []kmeta.Record{change})
	}
	img, deletions := metadata.Empty(), new(Deletions)
	for _, batch := range batches {
		next, delta, err := metadata.NewReplayer(img).Replay(batch, img.Offset()+1, 1)
		must.Succeed(t, err)
		deletions.Replayed(self, delta)
		img = next
	}
	return img, deletions
}

// keeps I5
func TestWhichReplicasNeedNoComparison(t *testing.T) {
	for _, c := range []struct {
		name   string
		was    *kmeta.PartitionRecord
		change kmeta.Record
		epoch  metadata.Epoch
		want   bool
	}{
		{"its topic is deleted", partition(ids(1), ids(1)), &kmeta.RemoveTopicRecord{TopicID: topicID}, ownEpoch, true},
		{"it is still a replica", partition(ids(1, 2, 3), ids(1, 2, 3)), reassigned(ids(1, 2), ids(1, 2)), ownEpoch, false},
		{"it never was a replica", partition(ids(2, 3, 4), ids(2, 3, 4)), reassigned(ids(2, 3), ids(2, 3)), ownEpoch, false},
		{"two replicas in sync remain", partition(ids(1, 2, 3), ids(1, 2, 3)), reassigned(ids(2, 3), ids(2, 3)), ownEpoch, true},
		{"it came back in a later epoch", partition(ids(1, 2, 3), ids(1, 2, 3)), reassigned(ids(2, 3), ids(2, 3)), ownEpoch + 1, false},
		{"one of the two that remain is in sync", partition(ids(1, 2, 3), ids(1, 2)), reassigned(ids(2, 3), ids(2)), ownEpoch, false},
		{"one replica remains", partition(ids(1, 2), ids(1, 2)), reassigned(ids(2), ids(2)), ownEpoch, false},
		{"the one that remains was copied from it", partition(ids(1, 2), ids(1), 2), reassigned(ids(2), ids(2)), ownEpoch, true},
		{"the one that remains had two sources", partition(ids(1, 2, 3), ids(1, 2), 3), reassigned(ids(3), ids(3)), ownEpoch, false},
		{"its own move was cancelled", partition(ids(2, 1), ids(2), 1), reassigned(ids(2), ids(2)), ownEpoch, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, deletions := replay(t, c.was, c.change)
			if got := deletions.Disposable(topicID, 0, c.epoch); got != c.want {
				t.Errorf("Disposable = %v, want %v", got, c.want)
			}
		})
	}
}
