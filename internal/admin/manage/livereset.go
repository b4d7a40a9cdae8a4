package manage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/client"
)

// A LiveReset sets the offsets of a consumer group whose members may be running.
type LiveReset struct {
	Admin *client.Admin
	Group string
	// Describe returns the group as it is now.
	Describe func(context.Context) (*client.Group, error)
	// Warn receives the reasons why a member may have kept its position, or a partition was left alone.
	Warn func(text string)
}

// errStillMembers is the error of a group whose members rejoin faster than the offsets can be committed.
var errStillMembers = errors.New("members rejoined before the offsets could be committed, on every attempt; nothing was changed")

// resetAttemptsMax bounds how often offsets that were overwritten are reset.
const resetAttemptsMax = 3

// An overwrittenError reports an offset that changed before the group had members again.
type overwrittenError struct {
	want client.PartitionOffset
	got  int64
}

func (e *overwrittenError) Error() string {
	return fmt.Sprintf("the reset did not hold: %s-%d is at offset %d, not %d", e.want.Topic, e.want.Partition, e.got, e.want.Offset)
}

// A ResetResult counts the partitions that a reset has moved, and the members that it removed at first.
type ResetResult struct{ Partitions, Members int }

// Apply resets the offsets and checks that they hold. If nothing of the plan is pending, it removes no member.
// Its waits end early enough for the last requests to be answered before the deadline.
func (r LiveReset) Apply(ctx context.Context, plan []OffsetChange, timeout time.Duration) (ResetResult, error) {
	end := time.Now().Add(min(deadline.Left(ctx), timeout) / 6 * 5)
	moved, removed, err := r.move(ctx, plan, end, min(timeout/2, time.Until(end)))
	if err != nil {
		return ResetResult{}, err
	}
	for _, note := range moved.Notes {
		r.Warn(note)
	}
	rows, result := moved.Changes, ResetResult{len(moved.Changes), len(removed)}
	// Only a classic member has a generation to forget, and so can commit as a non-member.
	hadClassic := slices.ContainsFunc(removed, client.GroupMember.IsClassic)
	for attempt := 1; hadClassic && len(rows) > 0; attempt++ {
		err := r.watch(ctx, rows, min(timeout/2, time.Until(end)))
		if _, overwritten := errors.AsType[*overwrittenError](err); !overwritten {
			return result, err
		}
		if attempt == resetAttemptsMax {
			return result, fmt.Errorf("%w. A consumer commits after it is removed; stop the consumers and reset again", err)
		}
		r.Warn(err.Error() + ". Resetting again.")
		// A member that is rejoining has made its last commit, and has not fetched its offsets yet. So this does not wait.
		if _, _, again := r.move(ctx, rows, end, 0); again != nil {
			return result, fmt.Errorf("%w, and the next attempt failed: %w", err, again)
		}
	}
	return result, nil
}

// watch checks the offsets until the group has a member again, or for at most wait. Until then the coordinator accepts commits
// from non-members, and aiokafka sends one when it learns that it was removed.
func (r LiveReset) watch(ctx context.Context, rows []OffsetChange, wait time.Duration) error {
	err := client.Retry{Every: resetRetryAfter, Until: time.Now().Add(wait)}.Do(ctx, func() error {
		g, err := r.Describe(ctx) // before the offsets: if they are intact while the group has a member, they stay intact
		var commits []client.CommittedOffset
		if err == nil {
			commits, err = r.Admin.CommittedOffsets(ctx, r.Group)
		}
		if err != nil {
			return fmt.Errorf("the offsets were reset, but checking that they held failed: %w", err)
		}
		if err := checkOffsets(rows, commits); err != nil || len(g.Members) > 0 {
			return err
		}
		return client.Transientf("no member has rejoined within %v", max(wait, 0).Round(time.Millisecond))
	})
	if client.IsTransient(err) {
		r.Warn(err.Error() + ". A late one may still commit its old position.")
		return nil
	}
	return err
}

// OffsetsByPartition indexes committed offsets.
func OffsetsByPartition(commits []client.CommittedOffset) map[client.TopicPartition]int64 {
	offsets := map[client.TopicPartition]int64{}
	for _, c := range commits {
		offsets[c.TopicPartition] = c.Offset
	}
	return offsets
}

// checkOffsets returns an *overwrittenError for the first row that is not committed.
func checkOffsets(rows []OffsetChange, commits []client.CommittedOffset) error {
	at := OffsetsByPartition(commits)
	for _, row := range rows {
		got, ok := at[row.TopicPartition]
		if !ok {
			got = -1
		}
		if got != row.Offset && !row.isDone(got) {
			return &overwrittenError{row.PartitionOffset, got}
		}
	}
	return nil
}

// pending compares a plan with the group's offsets.
func (r LiveReset) pending(ctx context.Context, plan []OffsetChange) (PendingChanges, error) {
	if !slices.ContainsFunc(plan, func(c OffsetChange) bool { return c.From != nil }) {
		return PendingChanges{Changes: plan}, nil
	}
	commits, err := r.Admin.CommittedOffsets(ctx, r.Group)
	if err != nil {
		return PendingChanges{}, err
	}
	return Pending(plan, OffsetsByPartition(commits))
}

// move removes the group's members and commits the pending offsets. It returns both.
// It first waits at most settle for a rebalance to end.
//
// A coordinator accepts a commit from a non-member only while the group is empty. So once the commit succeeds, the coordinator
// rejects the commits of all earlier members, and later members fetch the new offsets. If members rejoin before the commit, move
// removes them again, until end.
func (r LiveReset) move(
	ctx context.Context, plan []OffsetChange, end time.Time, settle time.Duration,
) (PendingChanges, []client.GroupMember, error) {
	pending, err := r.pending(ctx, plan)
	if err != nil || len(pending.Changes) == 0 {
		return pending, nil, err
	}
	out := map[string]client.GroupMember{}
	began := time.Now()
	err = client.Retry{Every: resetRetryAfter, Until: end}.Do(ctx, func() error {
		g, err := r.Describe(ctx)
		if err != nil {
			return err
		}
		// A cooperative member that is removed in the middle of a rebalance may rejoin without fetching the offsets.
		if g.Rebalancing() && time.Since(began) < settle {
			return client.Transientf("the group is rebalancing; nothing was changed")
		}
		if err := r.fence(ctx, g, out); err != nil {
			return err
		}
		// The members could commit until they were removed.
		if pending, err = r.pending(ctx, plan); err != nil || len(pending.Changes) == 0 {
			return err
		}
		err = r.Admin.CommitGroupOffsets(ctx, r.Group, pending.Offsets())
		if client.Is(err, kerr.UnknownMemberID, kerr.NonEmptyGroup, kerr.RebalanceInProgress,
			kerr.StaleMemberEpoch, kerr.IllegalGeneration) {
			return client.Transient(errStillMembers)
		}
		if err == nil && g.Rebalancing() && settle > 0 {
			r.Warn("the group was still rebalancing. " +
				"Restart consumers with a cooperative assignor, which may have kept their positions.")
		}
		return err
	})
	return pending, slices.Collect(maps.Values(out)), err
}

// resetRetryAfter is the pause between two looks at a group.
const resetRetryAfter = 20 * time.Millisecond

// fence removes the members of a group, and adds them to out. A member that has left meanwhile is no error.
func (r LiveReset) fence(ctx context.Context, g *client.Group, out map[string]client.GroupMember) error {
	leave := kmsg.NewPtrLeaveGroupRequest()
	leave.Group = r.Group
	for _, m := range g.Members {
		out[m.ID] = m
		if !m.IsClassic() {
			beat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			beat.Group, beat.MemberID, beat.InstanceID, beat.MemberEpoch, beat.RebalanceTimeoutMillis = r.Group, m.ID, m.Instance, -1, -1
			resp, err := client.Call[*kmsg.ConsumerGroupHeartbeatResponse](ctx, r.Admin, "removeMembersFromConsumerGroup", beat)
			if err == nil {
				err = client.BrokerError(resp.ErrorCode, resp.ErrorMessage)
			}
			if err != nil && !client.Is(err, kerr.UnknownMemberID, kerr.FencedInstanceID, kerr.GroupIDNotFound) {
				return err
			}
			continue
		}
		l := kmsg.NewLeaveGroupRequestMember()
		l.MemberID, l.InstanceID, l.Reason = m.ID, m.Instance, kmsg.StringPtr("the group's offsets are reset")
		leave.Members = append(leave.Members, l)
	}
	if len(leave.Members) == 0 {
		return nil
	}
	resp, err := client.Call[*kmsg.LeaveGroupResponse](ctx, r.Admin, "removeMembersFromConsumerGroup", leave)
	if err != nil {
		return err
	}
	if err := client.BrokerError(resp.ErrorCode, nil); err != nil {
		return err
	}
	for _, m := range resp.Members {
		err := client.BrokerError(m.ErrorCode, nil)
		if err != nil && !client.Is(err, kerr.UnknownMemberID, kerr.FencedInstanceID) {
			return fmt.Errorf("member %s: %w", m.MemberID, err)
		}
	}
	return nil
}
