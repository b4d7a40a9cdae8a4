package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// newShareRig adds a member whose session has all partitions of t, which are empty and loaded.
func newShareRig(t *testing.T, partitions int32) (*fetchRig, *shareMember) {
	r := newFetchRig(t, partitions)
	r.awaitGroups(r.node)
	m := r.joinShare(r.node, "m", fromEarliest)
	req := m.fetchRequest()
	for p := int32(1); p < partitions; p++ {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
	}
	req.MaxWaitMillis = 1000
	m.expects(req, nil)
	return r, m
}

func TestAShareFetchWaitsWithoutReadingUntilItsSegmentRolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, m := newShareRig(t, 1)
		r.add(0, 600_000)
		req, began := m.fetchRequest(), time.Now()
		req.MinBytes, req.MaxBytes = 5<<20, 50<<20
		m.send(req)
		synctest.Wait()
		r.reads.Store(0)
		for range 50 {
			r.add(0, 500)
		}
		if reads := r.reads.Load(); reads > 0 {
			t.Errorf("50 appends caused %d reads", reads)
		}
		r.add(0, 600_000)
		m.receives("0-51x1")
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the reader of an older segment waited for %v", waited)
		}
	})
}

// Every partition always has records, and those of the last one exceed the limit of the fetch.
func TestAShareSessionSendsWholeBatchesAndStarvesNoPartition(t *testing.T) {
	const partitions = 4
	synctest.Test(t, func(t *testing.T) {
		r, m := newShareRig(t, partitions)
		var batchBytes, servedIn [partitions]int
		for round := range 20 {
			for p := range partitions {
				batchBytes[p] = r.add(p, 100<<(2*p))
			}
			req := m.fetchRequest()
			req.MaxBytes = 2000
			for _, p := range m.ask(req).(*kmsg.ShareFetchResponse).Topics[0].Partitions {
				if len(p.Records) == 0 || len(p.Records)%batchBytes[p.Partition] != 0 {
					t.Fatalf("partition %d got %d bytes, and its batches have %d", p.Partition, len(p.Records), batchBytes[p.Partition])
				}
				servedIn[p.Partition] = round
			}
			for p, last := range servedIn {
				if round-last >= partitions {
					t.Fatalf("partition %d got nothing in the rounds %d to %d", p, last+1, round)
				}
			}
		}
	})
}
