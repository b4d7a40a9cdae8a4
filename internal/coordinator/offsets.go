package coordinator

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/coordinator/group/offsets"
)

// An OffsetCommit holds a request, its response and the memory to process it. The zero value is ready, and it can be reused after Reset.
type OffsetCommit struct {
	offsets.Commit
	op *operation[*groupMachine, *kmsg.OffsetCommitResponse]
}

// OffsetCommit commits c.Request and fills in c.Response.
func (g *Groups) OffsetCommit(c *OffsetCommit) {
	if c.op == nil {
		c.op = newOperation(func(m *groupMachine, now time.Time, reply func(*kmsg.OffsetCommitResponse)) effect {
			return m.effect(m.OffsetCommit(now, &c.Commit, reply))
		})
	}
	if _, err := c.op.run(context.Background(), g.shards, g.partitionFor(c.Request.Group)); err != nil {
		c.Refuse(err.Code)
	}
}

// OffsetFetch returns one group's committed offsets.
func (g *Groups) OffsetFetch(
	r *kmsg.OffsetFetchRequestGroup, version int16, requireStable bool,
) (kmsg.OffsetFetchResponseGroup, *kerr.Error) {
	return query(g.shards, g.partitionFor(r.Group), func(m *groupMachine, now time.Time) kmsg.OffsetFetchResponseGroup {
		return m.OffsetFetch(now, r, version, requireStable)
	})
}

// OffsetDelete deletes committed offsets.
func (g *Groups) OffsetDelete(r *kmsg.OffsetDeleteRequest) (*kmsg.OffsetDeleteResponse, *kerr.Error) {
	return submit(g, r.Group, func(m *groupMachine, now time.Time, reply func(*kmsg.OffsetDeleteResponse)) effect {
		return m.effect(m.OffsetDelete(now, r, reply))
	}).wait()
}

// Summaries describes one group, or all if only is empty. complete is false if groups are left out because they are being loaded.
func (g *Groups) Summaries(only string) (_ []group.Summary, complete bool) {
	complete = true
	ended, cancel := context.WithCancel(context.Background())
	cancel() // sizes need not be committed
	var all [][]group.Summary
	for _, s := range g.shards.all() {
		if only != "" && s.partition != g.partitionFor(only) {
			continue
		}
		some, _, err := startPeek(g.shards, s.partition, func(m *groupMachine, _ time.Time) []group.Summary {
			return m.Summaries(only)
		}).wait(ended)
		all, complete = append(all, some), complete && err == nil
	}
	return slices.Concat(all...), complete
}

// CommittedOffsets returns the offsets of some groups. complete is false if groups are left out because they are being loaded.
func (g *Groups) CommittedOffsets(groups []group.Summary) (all []kmsg.OffsetFetchResponseGroup, complete bool) {
	names := map[int32][]string{}
	for _, s := range groups {
		partition := g.partitionFor(s.Name)
		names[partition] = append(names[partition], s.Name)
	}

	complete = true
	ctx, cancel := context.WithTimeout(context.Background(), peekWait)
	defer cancel()
	for _, partition := range slices.Sorted(maps.Keys(names)) {
		some, _, err := startPeek(g.shards, partition, func(m *groupMachine, now time.Time) (some []kmsg.OffsetFetchResponseGroup) {
			for _, name := range names[partition] {
				some = append(some, m.OffsetFetch(now, &kmsg.OffsetFetchRequestGroup{Group: name, MemberEpoch: -1}, 8, false))
			}
			return some
		}).wait(ctx)
		all, complete = append(all, some...), complete && err == nil
	}
	return all, complete
}

// Standings describes one group with consumers, or all if only is empty, as far as they have at most limit partitions together.
// It leaves out the groups that are being loaded.
func (g *Groups) Standings(only string, limit int) (all []group.Standing) {
	ended, cancel := context.WithCancel(context.Background())
	cancel() // they need not be committed
	for _, s := range g.shards.all() {
		if only != "" && s.partition != g.partitionFor(only) {
			continue
		}
		some, _, err := startPeek(g.shards, s.partition, func(m *groupMachine, _ time.Time) []group.Standing {
			return m.Standings(only, &limit)
		}).wait(ended)
		if err == nil {
			all = append(all, some...)
		}
	}
	return all
}
