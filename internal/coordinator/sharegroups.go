package coordinator

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/coordinator/group"
	sharegroup "github.com/quire-log/quire/internal/coordinator/group/share"
	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/kmeta"
)

// ShareGroups runs the operations on share groups, which span the group coordinator and the share coordinators.
type ShareGroups struct {
	groups *Groups
	states *ShareStates

	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup

	// mu guards busy, and orders additions to work before Close.
	mu lock.Mutex
	// busy has the groups whose state is being initialized, altered or deleted. One such change runs at a time, so that a
	// deletion cannot overtake the initialization after it. The channel is closed when the change ends.
	busy map[string]chan struct{}
}

// NewShareGroups starts no goroutine.
func NewShareGroups(groups *Groups, states *ShareStates) *ShareGroups {
	g := &ShareGroups{groups: groups, states: states, busy: map[string]chan struct{}{}}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	return g
}

// Close ends the changes in progress and waits for them.
func (g *ShareGroups) Close() {
	g.mu.Lock()
	g.cancel()
	g.mu.Unlock()
	g.work.Wait()
}

// tryLock returns nil if the caller may change the group's state and must call unlock. Otherwise it returns what to wait for.
func (g *ShareGroups) tryLock(name string) <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ctx.Err() != nil {
		return g.ctx.Done()
	}
	if done := g.busy[name]; done != nil {
		return done
	}
	g.busy[name] = make(chan struct{})
	g.work.Add(1)
	return nil
}

func (g *ShareGroups) unlock(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.busy[name])
	delete(g.busy, name)
	g.work.Done()
}

// exclusively runs change under the group's lock. ctx ends only the wait for the lock.
func (g *ShareGroups) exclusively(ctx context.Context, name string, change func() group.Refusal) group.Refusal {
	for ctx.Err() == nil && g.ctx.Err() == nil {
		done := g.tryLock(name)
		if done == nil {
			defer g.unlock(name)
			return change()
		}
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	return group.Refusal{Code: kerr.NotCoordinator.Code}
}

// Heartbeat joins, renews or leaves a share group. New partitions are initialized in the background.
func (g *ShareGroups) Heartbeat(c group.Client, r *kmsg.ShareGroupHeartbeatRequest) *kmsg.ShareGroupHeartbeatResponse {
	if refused := sharegroup.CheckHeartbeat(r); refused.Code != 0 {
		return &kmsg.ShareGroupHeartbeatResponse{ErrorCode: refused.Code, ErrorMessage: refused.Message}
	}
	isNew := r.MemberEpoch == 0
	h, err := submitForMember(g.groups, r.GroupID, isNew, func(m *groupMachine, now time.Time, reply func(sharegroup.Heartbeat)) effect {
		return m.effect(m.Shares.Heartbeat(now, c, r, reply))
	}).wait()
	if err != nil {
		return &kmsg.ShareGroupHeartbeatResponse{ErrorCode: err.Code}
	}
	name := strings.Clone(r.GroupID)
	if h.Initialize && g.tryLock(name) == nil {
		go func() {
			defer g.unlock(name)
			if failed := g.initialize(name); failed.Code != 0 && g.ctx.Err() == nil {
				g.groups.options.Log.Warn("failed to initialize share partitions; the next heartbeat retries",
					"group", name, "error", failed.Reason())
			}
		}()
	}
	return h.Response
}

// initialize creates the state of a group's new partitions, and returns one of the failures.
func (g *ShareGroups) initialize(name string) (failed share.Result) {
	work, err := query(g.groups.shards, g.groups.partitionFor(name), func(m *groupMachine, _ time.Time) sharegroup.Work {
		return m.Shares.Uninitialized(name)
	})
	if err != nil {
		return share.Failed(err)
	}
	var done []group.SharePartition
	requests := shareRequests(name, work.Partitions, share.State{StateEpoch: work.StateEpoch, StartOffset: share.Unset})
	for i, r := range requests {
		if work.Known.Of(r.TopicID) != nil { // it was added to a topic that the group reads, so all its records are new
			requests[i].StartOffset = 0
		}
	}
	for i, r := range g.states.Do(g.ctx, share.Initialize, requests...) {
		if r.Code == 0 || r.Code == kerr.FencedStateEpoch.Code { // fenced: it has newer state already
			done = append(done, work.Partitions[i])
		} else {
			failed = r
		}
	}
	if refused := g.end(name, (*sharegroup.Groups).EndInitialize, done); refused.Code != 0 {
		return share.Result{Code: refused.Code, Message: refused.Message}
	}
	return failed
}

func shareRequests(name string, partitions []group.SharePartition, state share.State) []share.Request {
	requests := make([]share.Request, len(partitions))
	for i, p := range partitions {
		requests[i] = share.Request{Key: share.Key{GroupID: name, TopicID: p.TopicID, Partition: p.Partition}, State: state}
	}
	return requests
}

// A shareStep is a method of sharegroup.Groups that begins or ends a change of share state.
type shareStep[A any] func(*sharegroup.Groups, string, A, func(sharegroup.Work)) group.Effect

func runShareStep[A any](g *Groups, name string, step shareStep[A], arg A) sharegroup.Work {
	work, err := submit(g, name, func(m *groupMachine, _ time.Time, reply func(sharegroup.Work)) effect {
		return m.effect(step(m.Shares, name, arg, reply))
	}).wait()
	work.Code = codeOr(work.Code, err)
	return work
}

func (g *ShareGroups) end(name string, step shareStep[[]group.SharePartition], done []group.SharePartition) group.Refusal {
	if len(done) == 0 {
		return group.Refusal{}
	}
	return runShareStep(g.groups, name, step, done).Refusal
}

// Describe describes a share group.
func (g *ShareGroups) Describe(name string) (kmsg.ShareGroupDescribeResponseGroup, *kerr.Error) {
	return query(g.groups.shards, g.groups.partitionFor(name), func(m *groupMachine, _ time.Time) kmsg.ShareGroupDescribeResponseGroup {
		return m.Shares.Describe(name)
	})
}

// AlterOffsets sets start offsets of an empty share group and discards the delivery state of those partitions.
func (g *ShareGroups) AlterOffsets(
	ctx context.Context, name string, offsets map[group.SharePartition]int64,
) (map[group.SharePartition]share.Result, group.Refusal) {
	results := map[group.SharePartition]share.Result{}
	return results, g.exclusively(ctx, name, func() group.Refusal {
		work := runShareStep(g.groups, name, (*sharegroup.Groups).BeginAlter, slices.Collect(maps.Keys(offsets)))
		if work.Code != 0 {
			return work.Refusal
		}
		requests := shareRequests(name, work.Partitions, share.State{StateEpoch: work.StateEpoch})
		for i, p := range work.Partitions {
			requests[i].StartOffset = offsets[p]
		}
		for i, r := range g.states.Do(g.ctx, share.Initialize, requests...) {
			results[work.Partitions[i]] = r
		}
		done := slices.DeleteFunc(work.Partitions, func(p group.SharePartition) bool { return results[p].Code != 0 })
		return g.end(name, (*sharegroup.Groups).EndInitialize, done)
	})
}

// DeleteOffsets deletes an empty share group's state for topics. Topics that had no state have no result.
func (g *ShareGroups) DeleteOffsets(
	ctx context.Context, name string, topics map[string]bool,
) (results map[kmeta.UUID]share.Result, refused group.Refusal) {
	refused = g.exclusively(ctx, name, func() group.Refusal {
		var work sharegroup.Work
		work, results = g.deleteState(name, func(topic string) bool { return topics[topic] })
		if work.Code != 0 {
			return work.Refusal
		}
		done := slices.DeleteFunc(work.Partitions, func(p group.SharePartition) bool { return results[p.TopicID].Code != 0 })
		return g.end(name, (*sharegroup.Groups).EndDelete, done)
	})
	return results, refused
}

// deleteState returns each topic's first failure, or its success.
func (g *ShareGroups) deleteState(name string, chosen func(topic string) bool) (sharegroup.Work, map[kmeta.UUID]share.Result) {
	work := runShareStep(g.groups, name, (*sharegroup.Groups).BeginDelete, chosen)
	if work.Code != 0 {
		return work, nil
	}
	results := map[kmeta.UUID]share.Result{}
	for i, r := range g.states.Do(g.ctx, share.Delete, shareRequests(name, work.Partitions, share.State{})...) {
		if id := work.Partitions[i].TopicID; results[id].Code == 0 {
			results[id] = r
		}
	}
	return work, results
}

// DeleteGroup deletes an empty group of any type, and returns the error code for it. A share group loses its state first.
func (g *ShareGroups) DeleteGroup(ctx context.Context, name string) int16 {
	return g.exclusively(ctx, name, func() group.Refusal {
		work, results := g.deleteState(name, func(string) bool { return true })
		otherType := work.Code == kerr.GroupIDNotFound.Code || work.Code == kerr.InvalidGroupID.Code
		if work.Code != 0 && !otherType {
			return work.Refusal
		}
		for _, r := range results {
			if r.Code != 0 {
				return group.Refusal{Code: r.Code}
			}
		}
		return group.Refusal{Code: codeOr(g.groups.deleteGroup(name))}
	}).Code
}
