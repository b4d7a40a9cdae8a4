package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
)

// targetFlags are the flags of quire group reset that say where offsets go.
var targetFlags = []string{"by-duration", "from-file", "shift-by", "to-current", "to-datetime", "to-earliest", "to-latest", "to-offset"}

// A resetTarget is the value of one of the targetFlags.
type resetTarget struct {
	manage.Reset
	file *string // if it is not nil, it has the offsets
}

func parseResetTarget(flags *pflag.FlagSet, name string) (t resetTarget, err error) {
	text := flags.Lookup(name).Value.String()
	switch name {
	case "from-file":
		t.file = &text
	case "to-earliest":
		t.Kind = manage.ResetToEarliest
	case "to-latest":
		t.Kind = manage.ResetToLatest
	case "to-current":
		t.Kind = manage.ResetToCurrent
	case "to-offset":
		t.Kind = manage.ResetToOffset
		t.Value, err = flags.GetInt64(name)
	case "shift-by":
		t.Kind = manage.ResetShift
		t.Value, err = flags.GetInt64(name)
	case "to-datetime":
		t.Kind = manage.ResetToTime
		t.Value, err = timestampOf(text)
	case "by-duration":
		t.Kind = manage.ResetToTime
		t.Value, err = timestampAgo(text)
	}
	return t, err
}

// timestampOf reads a time. It refuses one before 1970, because negative timestamps mean "latest" and the like.
func timestampOf(text string) (int64, error) {
	t, err := units.ParseTime(text)
	if err != nil {
		return 0, err
	}
	if t.UnixMilli() < 0 {
		return 0, fmt.Errorf("%s is before 1970; use --to-earliest", text)
	}
	return t.UnixMilli(), nil
}

// timestampAgo reads a duration, and returns the time that long ago. Only the ISO 8601 form can be negative.
func timestampAgo(text string) (int64, error) {
	if d, ok := units.ParseISODuration(text); ok && d < 0 {
		return time.Now().Add(-d).UnixMilli(), nil
	}
	d, err := units.ParseDuration(text)
	if err != nil {
		return 0, err
	}
	timestamp := time.Now().Add(-d).UnixMilli()
	if timestamp < 0 {
		return 0, fmt.Errorf("%s ago is before 1970; use --to-earliest", text)
	}
	return timestamp, nil
}

// plan returns the group's new offsets.
func (r *liveReset) plan(ctx context.Context, commits []client.CommittedOffset) ([]client.PartitionOffset, error) {
	r.atEnd = map[client.TopicPartition]bool{}
	planner := manage.ResetPlanner{
		ListOffsets: func(partitions []client.TopicPartition, timestamp int64) (map[client.TopicPartition]int64, error) {
			return r.ListOffsets(ctx, partitions, timestamp)
		},
		NoRecord: func(p client.TopicPartition) {
			r.atEnd[p] = true
			fmt.Fprintf(r.env.Stderr, "Warning: %s has no record at that time or later, so its new offset is its end.\n", p)
		},
		Clamped: func(wanted client.PartitionOffset, nearest int64) {
			fmt.Fprintf(r.env.Stderr, "Warning: %s has no offset %d; %d is the nearest.\n", wanted.TopicPartition, wanted.Offset, nearest)
		},
	}
	if r.target.file != nil {
		rows, err := r.readFile(ctx, *r.target.file)
		if err != nil {
			return nil, err
		}
		return planner.Clamp(rows)
	}
	partitions, err := r.partitions(ctx, commits)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, fmt.Errorf("unknown topic or partition (see quire topic describe): %w", err)
	}
	if err != nil {
		return nil, err
	}
	slices.SortFunc(partitions, client.ComparePartitions)
	return planner.Plan(r.target.Reset, partitions, commits)
}

// partitions are those of --topic, or with --all-topics those that the group has committed.
func (r *liveReset) partitions(ctx context.Context, commits []client.CommittedOffset) ([]client.TopicPartition, error) {
	if r.allTopics {
		var all []client.TopicPartition
		for _, c := range commits {
			all = append(all, c.TopicPartition)
		}
		return all, nil
	}
	scope, err := manage.ParseResetScope(r.topics)
	if err != nil {
		return nil, err
	}
	meta, err := r.Metadata(ctx, "describeTopics", scope.Topics())
	if err != nil {
		return nil, err
	}
	return scope.Partitions(meta.Topics)
}

// readFile returns the offsets that the file of --from-file has for the group.
func (r *liveReset) readFile(ctx context.Context, path string) ([]client.PartitionOffset, error) {
	resume := deadline.Suspend(ctx) // the file may be a pipe
	text, err := textfile.Read(path)
	resume()
	if err != nil {
		return nil, err
	}
	rows, err := manage.ParseResetFile(string(text), r.id)
	if err == nil {
		err = manage.CheckResetRows(ctx, r.Admin, rows)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return manage.OffsetsOfRows(rows), nil
}
