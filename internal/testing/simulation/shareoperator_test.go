package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/share/sharepartition"
)

const operatedTopic = "b"

// A shareOperator moves the start offset of a share group, lets a member consume from there, and deletes the offsets or the group.
// It goes on with a new group after any error, because the request may still take effect.
type shareOperator struct {
	*workload
	random *rand.Rand
	member shareMember
	epochs [2]replica.Epoch // of the coordinators, when the group was new
	starts [][2]int64       // a start offset, and the first offset that the member then got
}

func (w *workload) shareOperatorClient() func() func() {
	return (&shareOperator{workload: w, random: w.newRandom(), member: w.newShareMember("", "m", operatedTopic)}).run
}

func (o *shareOperator) run() func() {
	for n := 0; o.pause(500); n++ {
		o.member.group, o.member.memberEpoch, o.member.assigned = fmt.Sprint("operated", n), 0, nil
		o.epochs = o.coordinatorEpochs()
		for o.cycle() == nil && o.pause(2000) {
		}
		o.member.disconnect()
	}
	return func() {
		log := o.logs[operatedTopic]
		for _, s := range o.starts {
			first := slices.IndexFunc(log, func(r stored) bool { return r.offset >= s[0] && !r.marker })
			if first < 0 || log[first].offset != s[1] {
				o.violation("a share group that was reset to offset %d of %s began at %d", s[0], operatedTopic, s[1])
			}
		}
	}
}

func (o *shareOperator) coordinatorEpochs() [2]replica.Epoch {
	return [2]replica.Epoch{o.partition(coordinator.OffsetsTopic).LeaderEpoch, o.partition(coordinator.ShareStateTopic).LeaderEpoch}
}

// settled is false once a deposed coordinator may answer from an earlier state.
func (o *shareOperator) settled() bool { return o.epochs == o.coordinatorEpochs() }

func (o *shareOperator) cycle() error {
	end, err := o.latest(o.leader(operatedTopic), operatedTopic)
	if err != nil {
		return err
	}
	start := o.random.Int64N(end + 1)
	steps := []func() error{
		func() error { return o.alter(start) },
		func() error { return o.expectStart(start) },
		o.join,
		func() error { return o.consume(start) },
		o.member.leave,
	}
	if remove := []func() error{nil, o.deleteOffsets, o.deleteGroup}[o.random.IntN(3)]; remove != nil {
		steps = append(steps, remove, func() error { return o.expectStart(-1) })
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	if !o.settled() {
		return kerr.NotCoordinator
	}
	return nil
}

func (o *shareOperator) expectStart(want int64) error {
	got, _, err := o.shareProgress(o.member.group, operatedTopic)
	if err == nil && got != want && o.settled() {
		o.t.Errorf("SAFETY: share group %s starts at %d, and not at %d", o.member.group, got, want)
	}
	return err
}

// join also checks that the group shows its member, and refuses a new start offset.
func (o *shareOperator) join() error {
	if err := o.member.heartbeat(); err != nil {
		return err
	}
	resp, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{o.member.group}}).RequestWith(o.ctx, o.groupCoordinator())
	if err != nil {
		return err
	}
	if g := resp.Groups[0]; g.ErrorCode == 0 && len(g.Members) != 1 && o.settled() {
		o.t.Errorf("SAFETY: share group %s has one member, but is described as %+v", o.member.group, g)
	}
	err = o.alter(0)
	if err == nil && o.settled() {
		o.t.Errorf("SAFETY: share group %s was reset while it had a member", o.member.group)
	}
	if errors.Is(err, kerr.NonEmptyGroup) {
		return nil
	}
	return errors.Join(err, kerr.NotCoordinator)
}

func (o *shareOperator) consume(start int64) error {
	m := &o.member
	if err := m.connect(o.leader(operatedTopic)); err != nil {
		return err
	}
	answer, err := m.fetch(3, nil)
	if err != nil {
		return err
	}
	if len(answer.acquired) > 0 && o.settled() {
		o.starts = append(o.starts, [2]int64{start, answer.acquired[0].offset})
	}
	var acks []shareAck
	for _, r := range answer.acquired {
		acks = append(acks, shareAck{r, sharepartition.Accept})
	}
	return errorOf(m.close(acks))
}

func (o *shareOperator) alter(start int64) error {
	resp, err := (&kmsg.AlterShareGroupOffsetsRequest{GroupID: o.member.group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: operatedTopic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: start}}},
	}}).RequestWith(o.ctx, o.groupCoordinator())
	if err != nil {
		return err
	}
	if resp.ErrorCode != 0 {
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func (o *shareOperator) deleteOffsets() error {
	resp, err := (&kmsg.DeleteShareGroupOffsetsRequest{GroupID: o.member.group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{
		{Topic: operatedTopic},
	}}).RequestWith(o.ctx, o.groupCoordinator())
	if err != nil {
		return err
	}
	if resp.ErrorCode != 0 {
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (o *shareOperator) deleteGroup() error {
	resp, err := (&kmsg.DeleteGroupsRequest{Groups: []string{o.member.group}}).RequestWith(o.ctx, o.groupCoordinator())
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Groups[0].ErrorCode)
}
