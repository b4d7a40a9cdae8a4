package groups

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/command"
)

// stuckShownMax bounds the partitions for which commands are shown. If more are stuck, no single record is the cause.
const stuckShownMax = 3

// stuck describes the record at which a group with members does not advance.
type stuck struct {
	Offset  int64   `json:"offset"`
	Seconds float64 `json:"seconds"`
}

func (s *groupSummary) findStuck() {
	var assigned []string
	for _, m := range s.Members {
		assigned = slices.AppendSeq(assigned, maps.Keys(m.Assigned))
	}
	for i, p := range s.Partitions {
		if p.measured.IsStuck(len(s.Members), assigned) {
			s.Partitions[i].Stuck = &stuck{p.measured.NextRecord(), p.measured.StuckSeconds}
		}
	}
}

func (s *groupSummary) writeStuck(w io.Writer) {
	all := slices.DeleteFunc(slices.Clone(s.Partitions), func(p partitionSummary) bool { return p.Stuck == nil })
	group := command.Printable(textfile.ShellQuote(s.Name))
	for _, p := range all[:min(len(all), stuckShownMax)] {
		fmt.Fprintf(w, "\nThe group is stuck on %s: it has not advanced for %s. Its next record is at offset %d.\n",
			p.id(), units.FormatAge(int64(p.Stuck.Seconds*1000)), p.Stuck.Offset)
		fmt.Fprintf(w, "  To read it: quire consume %s --partition %d --from %d --count 1\n", p.Topic, p.Partition, p.Stuck.Offset)
		fmt.Fprintf(w, "  To skip it: quire group reset %s --topic %s:%d --to-offset %d\n", group, p.Topic, p.Partition, p.Stuck.Offset+1)
	}
	if more := len(all) - stuckShownMax; more > 0 {
		fmt.Fprintf(w, "\nIt is also stuck on %s.\n", command.Count(int64(more), "other partition"))
	}
	if len(all) > 0 {
		fmt.Fprintln(w, "Check the consumers' logs before you skip: one that commits seldom, or has just started, looks the same.")
	}
}
