package groups

import (
	"fmt"
	"io"
	"slices"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/storage"
)

// stuckShownMax bounds the partitions for which commands are shown. If more are stuck, no single record is the cause.
const stuckShownMax = 3

// addStuck marks a partition as stuck. During a rebalance, the summary lacks one without a committed offset.
func (s *groupSummary) addStuck(found admin.Stuck) {
	id := client.TopicPartition{Topic: found.Topic, Partition: found.Partition}
	i, listed := slices.BinarySearchFunc(s.Partitions, id, func(p partitionSummary, id client.TopicPartition) int {
		return client.ComparePartitions(p.id(), id)
	})
	if !listed {
		s.Partitions = slices.Insert(s.Partitions, i, partitionSummary{Topic: id.Topic, Partition: id.Partition, End: &found.Unread.LogEnd})
	}
	s.Partitions[i].Stuck = &found.Stall
	s.stuck = append(s.stuck, found)
}

// writeStuck explains the first few partitions, beginning with those whose record may be the cause.
func writeStuck(w io.Writer, all []admin.Stuck) {
	paused := slices.DeleteFunc(slices.Clone(all), admin.Stuck.CanSkip)
	all = append(slices.DeleteFunc(slices.Clone(all), func(s admin.Stuck) bool { return !s.CanSkip() }), paused...)
	for _, s := range all[:min(len(all), stuckShownMax)] {
		tp := storage.TopicPartition{Topic: s.Topic, Partition: s.Partition}
		fmt.Fprintf(w, "\nGroup %s is stuck on %s for %s: %s.\n",
			command.Printable(s.Group), tp, units.FormatAge(int64(s.Seconds*1000)), command.Printable(s.Explain()))
		if !s.CanSkip() {
			fmt.Fprintf(w, "  A skip would not help: %s.\n", findings.ResumeAdvice)
			continue
		}
		read, skip := s.Commands(s.Group, tp)
		fmt.Fprintf(w, "  To read it: %s\n  To skip it: %s\n", read, command.Printable(skip))
		if s.OfStreamsGroup {
			fmt.Fprintln(w, "  Stop the application before you skip.")
		}
	}
	if more := len(all) - stuckShownMax; more > 0 {
		fmt.Fprintf(w, "\nAlso stuck: %s.\n", command.Count(int64(more), "other partition"))
	}
	if len(all) > len(paused) {
		fmt.Fprintln(w, "Read the consumer's log before you skip: it may be failing on a later record of the same batch.")
	}
}
