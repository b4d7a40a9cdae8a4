package admin

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/guard"
)

const (
	// lagRowBytes is about what the lag of one partition takes, from the coordinator's copy to its JSON or its series.
	lagRowBytes = 1 << 10
	// freeLagRows is how many are measured without a claim.
	freeLagRows = 256
	// memoryPatience bounds a report's wait for memory. It is below peerTimeout, so that the node that asks learns the cause.
	memoryPatience = 3 * time.Second
)

// A lagScope says which groups a measurement covers.
type lagScope struct {
	only string // if not empty, the one group
	// The limits count a partition or a topic once for each group that has offsets for it.
	partitionsMax, topicsMax int
	// monitored leaves out the progress of redrives, whose lag is no fault.
	monitored bool
}

// monitoredScope is that of the metrics and the findings.
func monitoredScope(settings config.Layers) lagScope {
	return lagScope{partitionsMax: unlimited, topicsMax: int(settings.Of("metrics.groups.max").Int64()), monitored: true}
}

// choose returns the groups that fit the limits, and the number of their offsets. Groups with members come first, by name so that
// their series stay, and then those with the latest commits. keeps I2
func (s lagScope) choose(all []group.Summary) (chosen []group.Summary, partitions int) {
	lastUse := func(g group.Summary) int64 {
		if g.HasMembers {
			return math.MaxInt64
		}
		return g.LastCommitMs
	}
	slices.SortFunc(all, func(a, b group.Summary) int {
		return cmp.Or(cmp.Compare(lastUse(b), lastUse(a)), cmp.Compare(a.Name, b.Name))
	})
	topics := 0
	for _, g := range all {
		fits := partitions+g.Partitions <= s.partitionsMax || len(all) == 1 // a single group is cut instead
		if fits && topics+g.Topics <= s.topicsMax {
			chosen = append(chosen, g)
			topics, partitions = topics+g.Topics, partitions+g.Partitions
		}
	}
	return chosen, min(partitions, s.partitionsMax)
}

// groupPositions are the committed offsets and share group start offsets of the groups that this broker coordinates.
type groupPositions struct {
	offsets       []kmsg.OffsetFetchResponseGroup
	shares        []coordinator.ShareProgress
	omittedGroups int  // beyond the limits
	complete      bool // all others could be read
}

// groupPositions reads the positions from the coordinators, once claim has grown to their size. It gives up on a disk that hangs.
func (lm *LagMeter) groupPositions(scope lagScope, claim *memory.Claim) groupPositions {
	type census struct {
		groups   []group.Summary
		complete bool
	}
	all, err := UnlessDiskHangs(lm.diskWait, func() (c census) {
		c.groups, c.complete = lm.groups.Summaries(scope.only)
		return c
	})
	chosen, rows := scope.choose(all.groups)
	omitted, counted := len(all.groups)-len(chosen), all.complete
	if err != nil || (rows > freeLagRows && lm.reserve(context.Background(), claim, int64(rows)*lagRowBytes) != nil) {
		return groupPositions{}
	}

	stored, err := UnlessDiskHangs(lm.diskWait, func() groupPositions {
		offsets, hasOffsets := lm.groups.CommittedOffsets(chosen)
		shares, hasShares := lm.shareProgress(scope.only, scope.partitionsMax)
		return groupPositions{offsets, shares, omitted, counted && hasOffsets && hasShares}
	})
	if err != nil {
		return groupPositions{}
	}
	return stored
}

// rowsMax is the most partitions whose lag this node has the memory to measure at once.
// A measurement gets its loan even if nothing is free, so it shrinks as the heap fills.
func (lm *LagMeter) rowsMax() int {
	limit := lm.memory.Limit()
	affordable := (limit/4*3 - memory.Live()) / 2
	return int(min(max(affordable, limit/16), limit/4) / lagRowBytes)
}

func (lm *LagMeter) reserve(ctx context.Context, claim *memory.Claim, bytes int64) error {
	ctx, cancel := context.WithTimeout(ctx, memoryPatience)
	defer cancel()
	err := claim.GrowTo(ctx, bytes)
	guard.NoteMemoryRefusal(ctx, lm.log, err)
	return err
}
