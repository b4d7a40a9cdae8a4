package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// AlterPartitionReassignments starts reassignments, or cancels those whose replicas are null. A reassignment completes when its new
// replicas are in the ISR.
func (c *Controller) AlterPartitionReassignments(
	ctx context.Context, r *kmsg.AlterPartitionAssignmentsRequest,
) *kmsg.AlterPartitionAssignmentsResponse {
	resp := r.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	mayChangeFactor := r.Version == 0 || r.AllowReplicationFactorChange
	resp.AllowReplicationFactorChange = mayChangeFactor
	err := c.writeHandingOver(ctx, func(d draft) ([]kmeta.Record, error) {
		resp.Topics = nil
		e := c.election(d.img)
		var recs []kmeta.Record
		seen := map[*metadata.Partition]bool{}
		for i := range r.Topics {
			in := &r.Topics[i]
			out := kmsg.NewAlterPartitionAssignmentsResponseTopic()
			out.Topic = in.Topic
			for _, requested := range in.Partitions {
				p := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
				p.Partition = requested.Partition
				rec, err := e.reassign(in.Topic, requested.Partition, requested.Replicas, mayChangeFactor, seen)
				p.ErrorCode, p.ErrorMessage = codeAndMessage(err)
				if rec != nil {
					recs = append(recs, rec)
				}
				out.Partitions = append(out.Partitions, p)
			}
			resp.Topics = append(resp.Topics, out)
		}
		return recs, nil
	})
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		resp.Topics = nil
		for _, in := range r.Topics {
			out := kmsg.AlterPartitionAssignmentsResponseTopic{Topic: in.Topic}
			for _, p := range in.Partitions {
				out.Partitions = append(out.Partitions, kmsg.AlterPartitionAssignmentsResponseTopicPartition{
					Partition: p.Partition, ErrorCode: resp.ErrorCode, ErrorMessage: resp.ErrorMessage,
				})
			}
			resp.Topics = append(resp.Topics, out)
		}
	}
	return resp
}

// reassign returns the record that starts or cancels the reassignment of one partition. The record is nil if nothing changes.
func (e *election) reassign(
	topic string, n int32, target []int32, mayChangeFactor bool, seen map[*metadata.Partition]bool,
) (*kmeta.PartitionChangeRecord, error) {
	t := e.img.Topic(topic)
	if t == nil {
		return nil, refuse(kerr.UnknownTopicOrPartition, "Unable to find a topic named "+topic+".")
	}
	if n < 0 || int(n) >= len(t.Partitions) {
		return nil, refuse(kerr.UnknownTopicOrPartition, fmt.Sprintf("Unable to find partition %s:%d.", topic, n))
	}
	p := t.Partitions[n]
	if seen[p] {
		return nil, refuse(kerr.InvalidRequest, fmt.Sprintf("Partition %s-%d is named more than once.", topic, n))
	}
	seen[p] = true
	ch := e.change(t, n)
	if target == nil {
		if !p.Reassigning() {
			return nil, refuse(kerr.NoReassignmentInProgress, kerr.NoReassignmentInProgress.Description)
		}
		ch.revert()
		noneComplete := len(excluding(ch.isr, ch.incomplete)) == 0
		if (noneComplete && !e.unclean) || len(ch.replicas) == 0 {
			return nil, refuse(kerr.InvalidReplicaAssignment,
				fmt.Sprintf("Unable to revert partition assignment for %s:%d because it would require an unclean leader election.",
					topic, n))
		}
		if len(ch.isr) == 0 {
			ch.restartISR()
		}
		return ch.record(), nil
	}
	if err := checkReplicas(e.img, target); err != nil {
		return nil, err
	}
	if factor := len(p.Replicas) - len(p.Removing); !mayChangeFactor && len(target) != factor {
		return nil, refuse(kerr.InvalidReplicationFactor,
			fmt.Sprintf("The replication factor is changed from %d to %d", factor, len(target)))
	}
	ch.reassign(target)
	return ch.record(), nil
}

// revert drops the replicas that are being added.
func (ch *partitionChange) revert() {
	original := excluding(ch.before.Replicas, ch.before.Adding)
	ch.replicas = original
	ch.isr = including(ch.before.ISR, original)
	ch.adding, ch.removing = nil, nil
}

// reassign starts a reassignment. As in Kafka, the replicas of an unfinished reassignment count as current ones, so a later
// cancellation keeps them.
func (ch *partitionChange) reassign(target []int32) {
	p := ch.before
	ch.adding, ch.removing = excluding(target, p.Replicas), excluding(p.Replicas, target)
	if len(ch.adding) == 0 {
		ch.adding = including(p.Adding, target)
	}
	slices.Sort(ch.adding)
	slices.Sort(ch.removing)
	ch.replicas = slices.Concat(target, ch.removing)
}
