package records

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/serde"
)

const positionsAbout = `POSITION is start, end, an offset, -N for the last N records of each partition, a time such as 2026-01-31T12:00:00Z,
or an age such as 1h. A number of 13 digits that is far beyond the topic's offsets is a time in milliseconds since 1970.
A time selects each record by its own timestamp. Timestamps can be out of order, so --until TIME reads to the topic's end.`

// A selection is the flags by which `quire consume` and `quire copy` choose records.
type selection struct {
	decoder
	partitions  []int32
	from, until position
	most        int64 // -1: any number
	uncommitted bool
}

func (s *selection) define(flags *pflag.FlagSet) {
	flags.String("from", "start", "begin at `POSITION`")
	flags.String("until", "", "stop before `POSITION`")
	flags.Int64VarP(&s.most, "count", "n", 0, "stop after `N` records")
	flags.Int32SliceVarP(&s.partitions, "partition", "p", nil, "read only partition `N`; may be repeated")
	flags.Lookup("partition").DefValue = "" // the help then shows no default
	command.Offer(flags, "from", "start", "end")
	s.decoder.define(flags)
}

// check parses the flags, and returns a usage error.
func (s *selection) check(flags *pflag.FlagSet) (err error) {
	if s.from, err = parsePosition(flags.Lookup("from").Value.String()); err != nil {
		return command.Usagef("--from: %v", err)
	}
	if err := s.decoder.check(flags); err != nil {
		return command.Usagef("%v", err)
	}
	s.until = position{kind: fromEnd}
	if flags.Changed("until") {
		if s.until, err = parsePosition(flags.Lookup("until").Value.String()); err != nil {
			return command.Usagef("--until: %v", err)
		}
	}
	switch {
	case flags.Changed("count") && s.most < 1:
		return command.Usagef("--count must be at least 1")
	case slices.ContainsFunc(s.partitions, isNegative):
		return command.Usagef("--partition is negative")
	case s.most == 0:
		s.most = -1
	}
	return nil
}

// An extent is the offsets and the timestamps that a selection has in one topic.
type extent struct {
	topic       *kmsg.MetadataResponseTopic
	from, until position // those of the selection, with timestamps told from offsets
	window      serde.Window
	spans       map[int32]*span
}

// locate finds the selection in a topic. Only the ends of the partitions can tell whether a number is an offset or a timestamp.
func (s *selection) locate(ctx context.Context, a *client.Admin, t *kmsg.MetadataResponseTopic, stderr io.Writer) (*extent, error) {
	e := &extent{topic: t}
	if err := s.place(ctx, a, e, s.from, s.until); err != nil {
		return nil, err
	}
	from, until := s.from.resolveTimestamp(e.spans), s.until.resolveTimestamp(e.spans)
	warn := func(flag string, p position) { // no error, because a script may give such a number for "now" or for "no limit"
		if p.looksLikeTime(e.spans) {
			fmt.Fprintf(stderr, "Warning: %s %d is an offset beyond the end of the topic%s.\n", flag, p.n, timestampHint(p.n))
		}
	}
	warn("--from", from)
	warn("--until", until)
	if from == s.from && until == s.until {
		return e, nil
	}
	return e, s.place(ctx, a, e, from, until)
}

// place sets an extent to what lies between two positions. A time ends no span; see serde.Window.
func (s *selection) place(ctx context.Context, a *client.Admin, e *extent, from, until position) (err error) {
	e.from, e.until, e.window = from, until, serde.AllTime
	if from.kind == atTime {
		e.window.From = from.n
	}
	if until.kind == atTime {
		e.window.Until, until = until.n, position{kind: fromEnd}
	}
	if e.window.From >= e.window.Until {
		until = position{}
	}
	e.spans, err = spansOf(ctx, a, e.topic, s.partitions, from, until, !s.uncommitted)
	return err
}

// unread returns the partitions whose spans are not finished, in order.
func (e *extent) unread() []int32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(e.spans)), func(p int32) bool { return e.spans[p].isFinished() })
}

// beyondEnd explains a --from that is an offset beyond the records of every partition. Otherwise it returns "".
func (e *extent) beyondEnd(follow bool) string {
	var end int64
	for _, s := range e.spans {
		end = max(end, s.logEnd)
	}
	isNextOffset := follow && e.from.n == end
	if e.from.kind != atOffset || end == 0 || e.from.n < end || isNextOffset {
		return ""
	}
	return fmt.Sprintf("%d is beyond the last offset, %d", e.from.n, end-1)
}

// whyEmpty is the reason to give if all spans are empty.
func (e *extent) whyEmpty() string {
	if beyond := e.beyondEnd(false); beyond != "" {
		return beyond
	}
	if e.from.kind == e.until.kind && e.from.n > e.until.n {
		return "--from is after --until"
	}
	for _, s := range e.spans {
		if s.logEnd > 0 {
			return "there are none in that range"
		}
	}
	return "nothing was written there yet"
}
