package groups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// A totalLag is the lag of a group in all its partitions.
type totalLag struct {
	Lag         *int64 `json:"lag"`         // nil if no partition has a known lag
	LagComplete bool   `json:"lagComplete"` // Lag covers every partition
	// UncommittedRecords counts the offsets of the partitions without a committed offset. It is nil if that is not known.
	UncommittedRecords *int64 `json:"uncommittedRecords"`
	// BeyondEnd counts the partitions whose committed offset is beyond the log end. They add nothing to Lag.
	BeyondEnd int64 `json:"partitionsBeyondEnd,omitempty"`
}

// beyondEndCell stands in a table for the lag of an offset that is beyond the log end.
const beyondEndCell = "beyond-end"

// cell is the lag in a table.
func (l totalLag) cell() string {
	text := command.Cell(l.Lag)
	if l.Lag != nil && !l.LagComplete {
		text = ">=" + text
	}
	switch {
	case l.BeyondEnd == 0:
		return text
	case *l.Lag == 0:
		return beyondEndCell
	}
	return text + "," + beyondEndCell
}

// measureLag fills in the end offsets and the lag of groups. After an error, what it could not find out stays unknown.
func measureLag(ctx context.Context, a *client.Admin, groups ...*groupSummary) error {
	all, uncommitted := map[client.TopicPartition]bool{}, map[client.TopicPartition]bool{}
	for _, s := range groups {
		for _, p := range s.Partitions {
			if all[p.id()] = true; p.Committed == nil {
				uncommitted[p.id()] = true
			}
		}
	}
	reachable, missing := a.ReachablePartitions(ctx, client.SortedPartitions(all))
	unread := slices.DeleteFunc(slices.Clone(reachable), func(p client.TopicPartition) bool { return !uncommitted[p] })
	starts, startsErr := a.ListOffsets(ctx, unread, client.OffsetSpecs["earliest"])
	ends, err := a.ListOffsets(ctx, reachable, client.OffsetSpecs["latest"])
	if err == nil {
		err = startsErr
	}
	if partial, ok := errors.AsType[*client.PartialError](err); ok {
		err = fmt.Errorf("the offsets of %s are unknown: %w", partial.Missing[0], err)
	}
	countRecords(ctx, a, groups, ends)
	for _, s := range groups {
		s.setLag(starts, ends)
	}
	return errors.Join(missing, err)
}

// countRecords takes the lag from /groups/lag, which leaves out transaction markers and aborted or deleted records.
// For a single group, it also takes the partitions on which that is stuck.
// Kafka has no such route, so without an answer the lag stays the difference of the offsets.
func countRecords(ctx context.Context, a *client.Admin, groups []*groupSummary, ends map[client.TopicPartition]int64) {
	type place struct {
		group string
		client.TopicPartition
	}
	behind := map[place]*partitionSummary{}
	mayBeStuck := len(groups) == 1 && len(groups[0].Members) > 0
	for _, s := range groups {
		for i, p := range s.Partitions {
			if p.Committed != nil && *p.Committed < ends[p.id()] {
				behind[place{s.Name, p.id()}] = &s.Partitions[i]
			}
		}
	}
	if len(behind) == 0 && !mayBeStuck {
		return
	}
	query := url.Values{}
	if len(groups) == 1 {
		query.Set("group", groups[0].Name)
	}
	var answer struct {
		Partitions []admin.GroupLag
		Stuck      []admin.Stuck
	}
	body, status, err := a.QueryAdmin(ctx, "/groups/lag", query)
	if err != nil || status != http.StatusOK || json.Unmarshal(body, &answer) != nil {
		return
	}
	for _, l := range answer.Partitions {
		if p := behind[place{l.Group, client.TopicPartition{Topic: l.Topic, Partition: l.Partition}}]; p != nil {
			// The answer is newer, so its offsets are those that fit its count.
			p.Committed, p.End, p.Lag = &l.Committed, new(max(l.LogEnd, ends[p.id()])), &l.Records
		}
	}
	for _, found := range answer.Stuck {
		if mayBeStuck && found.Group == groups[0].Name {
			groups[0].addStuck(found)
		}
	}
}

func (s *groupSummary) setLag(starts, ends map[client.TopicPartition]int64) {
	var lag, uncommitted int64
	measured, uncommittedKnown := 0, true
	for i := range s.Partitions {
		p := &s.Partitions[i]
		start, hasStart := starts[p.id()]
		end, hasEnd := ends[p.id()]
		if hasEnd && p.End == nil {
			p.End = &end
		}
		if hasEnd && p.Lag == nil && p.Committed != nil {
			p.Lag = new(end - *p.Committed)
		}
		if p.beyondEnd() {
			s.BeyondEnd++
		}
		if p.Lag != nil {
			lag += max(*p.Lag, 0)
			measured++
		}
		if p.Committed == nil {
			uncommitted += end - start
			uncommittedKnown = uncommittedKnown && hasStart && hasEnd
		}
	}
	if measured > 0 {
		s.Lag, s.LagComplete = &lag, measured == len(s.Partitions)
	}
	if uncommittedKnown {
		s.UncommittedRecords = &uncommitted
	}
}

// headline describes the members and the lag in one or two sentences.
func (s *groupSummary) headline() string {
	uncommitted, unmeasured := 0, 0
	for _, p := range s.Partitions {
		if p.Committed == nil {
			uncommitted++
		} else if p.Lag == nil {
			unmeasured++
		}
	}
	members, records := "It has "+command.Count(int64(len(s.Members)), "member"), "an unknown number of records"
	if n := s.UncommittedRecords; n != nil {
		if records = withCommas(*n) + " records"; *n == 1 {
			records = "1 record"
		}
	}
	var text string
	switch {
	case len(s.Partitions) == 0:
		return members + " and no committed offsets."
	case uncommitted == len(s.Partitions):
		return fmt.Sprintf("%s. No committed offsets; %s in its partitions.", members, records)
	case s.Lag == nil:
		text = members + ". Its lag is not known."
	case s.BeyondEnd > 0 && *s.Lag == 0:
		text = members + "."
	case unmeasured > 0:
		text = fmt.Sprintf("%s and a lag of at least %d.", members, *s.Lag)
	default:
		text = fmt.Sprintf("%s and a lag of %d.", members, *s.Lag)
	}
	if s.BeyondEnd > 0 {
		text += fmt.Sprintf(" Its offset is beyond the log end in %s.", command.Count(s.BeyondEnd, "partition"))
	}
	if uncommitted > 0 {
		partitions := command.Count(int64(uncommitted), "partition")
		text += fmt.Sprintf(" That leaves out %s without a committed offset, with %s.", partitions, records)
	}
	return text
}

// withCommas writes a number that is not negative, such as 50,000.
func withCommas(n int64) string {
	if n < 1000 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%s,%03d", withCommas(n/1000), n%1000)
}
