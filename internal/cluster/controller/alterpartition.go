package controller

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// AlterPartition changes ISRs as their leaders propose.
func (c *Controller) AlterPartition(ctx context.Context, r *kmsg.AlterPartitionRequest) *kmsg.AlterPartitionResponse {
	resp := r.ResponseKind().(*kmsg.AlterPartitionResponse)
	err := c.writeHandingOver(ctx, func(d draft) (recs []kmeta.Record, err error) {
		if _, err := registeredBroker(d.img, r.BrokerID, r.BrokerEpoch); err != nil {
			return nil, err
		}
		resp.Topics = nil
		e, seen := c.election(d.img), map[*metadata.Partition]bool{}
		for _, t := range r.Topics {
			rt := kmsg.AlterPartitionResponseTopic{TopidID: t.TopicID}
			for i := range t.Partitions {
				proposal := &t.Partitions[i]
				rp := kmsg.AlterPartitionResponseTopicPartition{Partition: proposal.Partition}
				ch, refused := e.changeByID(t.TopicID, proposal.Partition, seen)
				if refused == nil {
					refused = ch.propose(r, proposal)
				}
				if refused != nil {
					rp.ErrorCode = refused.Code
				} else {
					recs = append(recs, ch.accept(&rp))
				}
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		return recs, nil
	})
	resp.ErrorCode = errorCode(err)
	if err != nil {
		resp.Topics = nil
	}
	return resp
}

// changeByID begins a change of the partition with that topic id and number. It fails if the partition is unknown, or if the request
// has listed it before.
func (e *election) changeByID(topic kmeta.UUID, n int32, seen map[*metadata.Partition]bool) (*partitionChange, *kerr.Error) {
	t := e.img.TopicByID(topic)
	switch {
	case t == nil:
		return nil, kerr.UnknownTopicID
	case n < 0 || int(n) >= len(t.Partitions):
		return nil, kerr.UnknownTopicOrPartition
	case seen[t.Partitions[n]]:
		return nil, kerr.InvalidRequest
	}
	seen[t.Partitions[n]] = true
	return e.change(t, n), nil
}

// propose validates the ISR that a leader proposes, and makes it the target ISR. keeps I6
func (ch *partitionChange) propose(r *kmsg.AlterPartitionRequest, proposal *kmsg.AlterPartitionRequestTopicPartition) *kerr.Error {
	isr := proposal.NewISR
	if r.Version >= 3 {
		isr = nil
		for _, m := range proposal.NewEpochISR {
			isr = append(isr, m.BrokerID)
		}
	}
	switch p := ch.before; {
	case proposal.LeaderEpoch > int32(p.LeaderEpoch) || proposal.PartitionEpoch > p.PartitionEpoch:
		return kerr.NotController
	case proposal.LeaderEpoch < int32(p.LeaderEpoch):
		return kerr.FencedLeaderEpoch
	case r.BrokerID != p.Leader:
		return kerr.InvalidRequest
	case proposal.PartitionEpoch < p.ISREpoch():
		return kerr.InvalidUpdateVersion
	case !validISR(p, isr):
		return kerr.InvalidRequest
	case proposal.LeaderRecoveryState != recovered && (len(isr) > 1 || proposal.LeaderRecoveryState != p.LeaderRecoveryState):
		return kerr.InvalidRequest
	case slices.ContainsFunc(excluding(isr, p.ISR), func(id int32) bool { return !ch.online(id) }):
		return kerr.IneligibleReplica
	}
	for _, m := range proposal.NewEpochISR {
		if b := ch.e.img.Broker(m.BrokerID); m.BrokerEpoch != -1 && (b == nil || b.Epoch != m.BrokerEpoch) {
			return kerr.IneligibleReplica
		}
	}
	ch.isr, ch.recoveryState = isr, proposal.LeaderRecoveryState
	return nil
}

// validISR reports whether isr consists of distinct replicas of the partition, and includes its leader.
func validISR(p *metadata.Partition, isr []int32) bool {
	return len(including(p.Replicas, isr)) == len(isr) && slices.Contains(isr, p.Leader)
}

// accept returns the record for a valid proposal, and fills in the partition's part of the response.
func (ch *partitionChange) accept(out *kmsg.AlterPartitionResponseTopicPartition) *kmeta.PartitionChangeRecord {
	p, rec := ch.before, ch.record()
	if rec == nil {
		// A leader proposes the unchanged ISR to raise the partition epoch, which invalidates its earlier proposals.
		rec = ch.emptyRecord()
		rec.ISR = p.ISR
		p.StateLastISR(rec, p.LastISR())
	}
	newEpoch := rec.Leader >= -1
	if newEpoch && rec.Leader != p.Leader {
		out.ErrorCode = kerr.NewLeaderElected.Code
		return rec
	}
	out.LeaderID, out.LeaderEpoch, out.PartitionEpoch = p.Leader, int32(p.LeaderEpoch), p.PartitionEpoch+1
	out.ISR, out.LeaderRecoveryState = ch.isr, ch.recoveryState
	if newEpoch {
		out.LeaderEpoch++
	}
	return rec
}
