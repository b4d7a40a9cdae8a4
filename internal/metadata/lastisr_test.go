package metadata

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
)

// Kafka's controller and those of earlier releases write no tagged field. keeps I7
func TestLastISRIsDerived(t *testing.T) {
	change := func(leader int32, isr, elr []int32) *kmeta.PartitionChangeRecord {
		return partitionChange(1, 0, func(r *kmeta.PartitionChangeRecord) { r.Leader, r.ISR, r.EligibleLeaderReplicas = leader, isr, elr })
	}
	unclean := change(3, []int32{3}, []int32{})
	unclean.LeaderRecoveryState = 1
	stated := change(-2, []int32{1}, []int32{})
	stated.UnknownTags = []kmeta.Tag{LastISR{Members: []int32{1, 2}, Unheard: []int32{3}, Unclean: UncleanElection{End: 9}}.tag()}
	moved := partitionChange(1, 0, func(r *kmeta.PartitionChangeRecord) { r.Replicas = []int32{2, 3} })
	leaderless := change(-1, []int32{}, []int32{})
	for name, c := range map[string]struct {
		records []kmeta.Record
		want    LastISR
	}{
		"a new partition":          {nil, LastISR{Members: []int32{1, 2, 3}}},
		"a failover":               {[]kmeta.Record{change(3, []int32{2, 3}, nil)}, LastISR{Members: []int32{3, 2}}},
		"the ELR counts":           {[]kmeta.Record{change(-2, []int32{1}, []int32{3})}, LastISR{Members: []int32{1, 3}}},
		"no leader, so no commits": {[]kmeta.Record{change(2, nil, nil), leaderless}, LastISR{Members: []int32{2, 1, 3}}},
		"a replica is moved away":  {[]kmeta.Record{leaderless, moved}, LastISR{Members: []int32{2, 3}}},
		"an unclean election":      {[]kmeta.Record{leaderless, unclean}, LastISR{Members: []int32{3}, Unclean: UncleanElectionIn(2)}},
		"a stated value":           {[]kmeta.Record{stated, leaderless}, LastISR{Members: []int32{1, 2}, Unclean: UncleanElection{End: 9}}},
		"another controller changes a stated value": {
			[]kmeta.Record{stated, change(-2, []int32{1}, nil)}, LastISR{Members: []int32{1}, Unclean: UncleanElection{End: 9}},
		},
		"min.insync.replicas changes under a leader": {
			[]kmeta.Record{stated, &kmeta.ClearELRRecord{}}, LastISR{Members: []int32{1}, Unclean: UncleanElection{End: 9}},
		},
		"min.insync.replicas changes without one": {
			[]kmeta.Record{change(-1, []int32{}, []int32{2}), &kmeta.ClearELRRecord{}}, LastISR{Members: []int32{1, 2, 3}},
		},
	} {
		created := &kmeta.PartitionRecord{TopicID: kmeta.UUID{1}, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2, 3}, Leader: 1}
		img := replayAll(t, slices.Concat([]kmeta.Record{topicRecord(1), created}, c.records)...)
		for _, img := range []*Image{img, replayAll(t, img.Records()...)} {
			if got := img.Topic("t1").Partitions[0].LastISR(); !got.Equal(c.want) {
				t.Errorf("%s: %+v, want %+v", name, got, c.want)
			}
		}
	}
}

func TestLastISRBytes(t *testing.T) {
	l := LastISR{Members: []int32{3, 1}, Unclean: UncleanElection{4, 5, 6, -1, 0}, Unheard: []int32{2}, WaitedMs: 9}
	const want = "00000004" + "0000000000000005" + "0000000000000006" + "ffffffffffffffff" +
		"000000000000000000000000" + "0000000000000009" + "0002" + "0001" + "00000003" + "00000001" + "00000002"
	if got := hex.EncodeToString(l.tag().Data); got != want {
		t.Errorf("the tagged field is %s, want %s", got, want)
	}
}

func TestTheFieldsThatThePreviousReleaseLeavesOutAreZero(t *testing.T) {
	previous := LastISR{Unconfirmed: UnconfirmedElection{Epoch: 3, Elected: LogEnd{2, 7}}}
	current := previous
	current.Unconfirmed.Torn, current.Unclean.GivenUpEpoch = true, 3
	for leftOut, want := range map[int]LastISR{0: current, 5: previous} {
		tag := current.tag()
		tag.Data = tag.Data[:len(tag.Data)-leftOut]
		if got, _ := StatedLastISR([]kmeta.Tag{tag}); !got.Equal(want) {
			t.Errorf("%x is read as %+v", tag.Data, got)
		}
	}
}

func FuzzLastISR(f *testing.F) {
	f.Add(LastISR{Members: []int32{1, 2}, WaitedMs: 3}.tag().Data)
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, data []byte) {
		l, stated := StatedLastISR([]kmeta.Tag{{Num: private.LastISRTag, Data: data}})
		if again, _ := StatedLastISR([]kmeta.Tag{l.tag()}); stated && !again.Equal(l) {
			t.Errorf("%x is read as %+v, and once written as %+v", data, l, again)
		}
	})
}
