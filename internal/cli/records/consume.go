package records

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const consumeAbout = `Prints the values of a topic's committed records, up to its present end.
A terminal is shown control characters as escapes.
POSITION is start, end, an offset, -N for the last N records of each partition, a time such as 2026-01-31T12:00:00Z, or an
age such as 1h. A number of 13 digits that is far beyond the topic's offsets is a time in milliseconds since 1970.
With --group it continues at the group's offsets, commits what it printed, and follows; --from then applies only to partitions
without a committed offset.

A key or a value that names a schema is printed as JSON, by the cluster's schema registry or the configured one. On a terminal,
or with a configured registry, so are Protobuf, MessagePack, numbers and internal topics. Otherwise it prints the bytes as they
are, unless --format is given. --format raw and --key-format raw always print the bytes.

A record must pass all filters that are given. A key or a value that is not text is also tested in its decoded form.
When it follows, the command waits for records without a limit, unless --timeout is given.`

const consumeExample = `  quire consume orders
  quire consume orders --from 1h --show time,key,value
  quire consume orders --key user-42 --header source=shop
  quire consume orders --from -10 --follow --json
  quire consume orders --where 'total > 20'`

// recordFields are the words of --show.
var recordFields = []string{"topic", "partition", "offset", "time", "headers", "key", "value"}

// A reading is one run of `quire consume`.
type reading struct {
	topic, group                string
	partitions                  []int32
	from, until                 position
	most                        int64 // -1: any number
	follow, asJSON, uncommitted bool
	fields                      []string
	escape                      bool // escape control characters in values, for a terminal

	timeout time.Duration // of the wait for the next record
	notes   io.Writer     // explains an empty result; discards it unless a person reads it

	read, printed int64 // records
	decoder       decoder
	spans         map[int32]*span // what is left to read; nil when following
}

// Consume is `quire consume`.
func Consume(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "consume TOPIC",
		Short:             "print the records of a topic",
		Long:              consumeAbout,
		Example:           consumeExample,
		Args:              command.Args(1, 1, "a topic"),
		ValidArgsFunction: command.ByPosition(connect.CompleteTopics),
	}
	conn, r := connect.FlagsWithStepTimeout(c), &reading{}
	from := c.Flags().String("from", "start", "begin at `POSITION`; end implies --follow")
	until := c.Flags().String("until", "", "stop before `POSITION`")
	c.Flags().BoolVarP(&r.follow, "follow", "f", false, "wait for new records")
	c.Flags().Int64VarP(&r.most, "count", "n", 0, "stop after `N` records")
	c.Flags().StringVarP(&r.group, "group", "g", "", "read as a member of `GROUP`")
	c.Flags().Int32SliceVarP(&r.partitions, "partition", "p", nil, "read only partition `N`; may be repeated")
	c.Flags().Lookup("partition").DefValue = "" // the help then shows no default
	c.Flags().StringSliceVar(&r.fields, "show", []string{"value"},
		"print these `FIELDS` with tabs between: "+strings.Join(recordFields, ","))
	c.Flags().BoolVar(&r.asJSON, "json", false, "print one JSON object for each record")
	c.Flags().BoolVar(&r.uncommitted, "uncommitted", false, "include the records of open and aborted transactions")
	command.Offer(c.Flags(), "from", "start", "end")
	command.Offer(c.Flags(), "show", recordFields...)
	r.decoder.define(c.Flags())
	c.RunE = func(_ *cobra.Command, words []string) error {
		r.topic, r.escape = words[0], command.IsTerminal(env.Stdout)
		var err error
		if r.from, err = parsePosition(*from); err != nil {
			return command.Usagef("--from: %v", err)
		}
		if err := r.decoder.check(c.Flags()); err != nil {
			return command.Usagef("%v", err)
		}
		r.until = position{kind: fromEnd}
		if c.Flags().Changed("until") {
			if r.until, err = parsePosition(*until); err != nil {
				return command.Usagef("--until: %v", err)
			}
		}
		r.follow = r.follow || r.group != "" || r.from == position{kind: fromEnd}
		for _, field := range r.fields {
			if !slices.Contains(recordFields, field) {
				return command.Usagef("--show has no field %q%s", field, command.DidYouMean(recordFields, field))
			}
		}
		fromOffset := r.from.kind != atTime && r.from.n != 0
		switch {
		case c.Flags().Changed("count") && r.most < 1:
			return command.Usagef("--count must be at least 1")
		case c.Flags().Changed("group") && r.group == "":
			return command.Usagef("--group is empty")
		case slices.ContainsFunc(r.partitions, isNegative):
			return command.Usagef("--partition is negative")
		case r.asJSON && c.Flags().Changed("show"):
			return command.Usagef("give either --json or --show")
		case r.follow && c.Flags().Changed("until"):
			return command.Usagef("--until does not go with --follow, --group or --from end")
		case r.group != "" && (r.partitions != nil || fromOffset):
			return command.Usagef("a group chooses its partitions and offsets; quire group reset moves it")
		case r.most == 0:
			r.most = -1
		}
		r.notes = io.Discard
		if env.Terminal || command.IsTerminal(env.Stderr) {
			r.notes = env.Stderr
		}
		var timeoutGiven bool
		if r.timeout, timeoutGiven = conn.Timeout(); r.follow && !timeoutGiven {
			r.timeout = math.MaxInt64
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error { return r.run(ctx, env, a) })
	}
	return c
}

func (r *reading) run(ctx context.Context, env command.Env, a *client.Admin) error {
	t, err := connect.Topic(ctx, a, r.topic)
	if err != nil {
		return err
	}
	if err := r.decoder.open(env, a); err != nil {
		return err
	}
	defer r.decoder.close()
	props := maps.Clone(a.Properties)
	props["allow.auto.create.topics"], props["enable.auto.commit"] = "false", "true"
	props["auto.offset.reset"], props["isolation.level"] = "earliest", "read_committed"
	if r.uncommitted {
		props["isolation.level"] = "read_uncommitted"
	}
	config, err := props.ConsumerConfig(client.Unobserved, "quire-consume")
	if err != nil {
		return err
	}
	// Transaction markers have offsets too, and a span may end with one.
	opts := []kgo.Opt{kgo.KeepControlRecords(), kgo.ConsumeResetOffset(config.Reset), kgo.Dialer(a.Dial)}
	if r.group != "" {
		opts = append(append(opts, kgo.ConsumeTopics(r.topic), kgo.ConsumeStartOffset(r.from.offset())), config.GroupOptions(r.group)...)
	} else {
		spans, err := r.findSpans(ctx, env, a, t)
		if err != nil {
			return err
		}
		beyond := r.beyondEnd(spans)
		if r.follow && beyond != "" {
			fmt.Fprintf(r.notes, "Following from the end: %s.\n", beyond)
		}
		if !r.follow {
			reason := cmp.Or(beyond, r.whyEmpty(spans))
			maps.DeleteFunc(spans, func(_ int32, s *span) bool { return s.next >= s.end })
			if r.spans = spans; len(spans) == 0 {
				fmt.Fprintf(r.notes, "0 records: %s.\n", reason)
				return nil
			}
		}
		offsets := map[int32]kgo.Offset{}
		for p, s := range spans {
			offsets[p] = kgo.NewOffset().At(s.next)
		}
		opts = append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{r.topic: offsets}))
	}
	cl, err := config.NewConsumer(opts...)
	if err != nil {
		return err
	}
	deadline.Suspend(ctx) // print bounds the wait for each record
	ctx, end := command.UntilInterrupted(ctx, env)
	err = r.print(ctx, env.Stdout, cl, func() error { return dropExhausted(ctx, a, t, r.spans, !r.uncommitted) })
	if oserror.BrokenPipe(err) { // as after `| head`
		err = nil
	}
	r.decoder.hint()
	if err == nil && r.printed == 0 && !r.follow {
		fmt.Fprintf(r.notes, "0 records, of %d that were read.\n", r.read)
	}
	if failed := cl.CommitAndClose(client.CloseTimeout); failed != nil {
		err = errors.Join(err, fmt.Errorf("the offsets were not committed: %w", client.Needs(failed, "Read on group "+r.group)))
	}
	if sig := end(); sig != nil && err == nil {
		return &command.ExitError{Code: command.SignalCode(sig)}
	}
	return err
}

// findSpans also finds out whether a number is an offset or a timestamp, which only the ends of the partitions can tell.
func (r *reading) findSpans(ctx context.Context, env command.Env, a *client.Admin, t *kmsg.MetadataResponseTopic) (map[int32]*span, error) {
	spans, err := spansOf(ctx, a, t, r.partitions, r.from, r.until, !r.uncommitted)
	if err != nil {
		return nil, err
	}
	from, until := r.from.resolveTimestamp(spans), r.until.resolveTimestamp(spans)
	warn := func(flag string, p position) { // no error, because a script may give such a number for "now" or for "no limit"
		if p.looksLikeTime(spans) {
			fmt.Fprintf(env.Stderr, "Warning: %s %d is an offset beyond the end of the topic%s.\n", flag, p.n, timestampHint(p.n))
		}
	}
	warn("--from", from)
	warn("--until", until)
	if from == r.from && until == r.until {
		return spans, nil
	}
	r.from, r.until = from, until
	return spansOf(ctx, a, t, r.partitions, from, until, !r.uncommitted)
}

// beyondEnd explains a --from that is an offset beyond the records of every partition. Otherwise it returns "".
func (r *reading) beyondEnd(spans map[int32]*span) string {
	var end int64
	for _, s := range spans {
		end = max(end, s.logEnd)
	}
	isNextOffset := r.follow && r.from.n == end
	if r.from.kind != atOffset || end == 0 || r.from.n < end || isNextOffset {
		return ""
	}
	return fmt.Sprintf("%d is beyond the last offset, %d", r.from.n, end-1)
}

// whyEmpty is the reason to give if all spans are empty.
func (r *reading) whyEmpty(spans map[int32]*span) string {
	if r.from.kind == r.until.kind && r.from.n > r.until.n {
		return "--from is after --until"
	}
	for _, s := range spans {
		if s.logEnd > 0 {
			return "there are none in that range"
		}
	}
	return "nothing was written there yet"
}

// idleAfter is how long print waits without a record before it calls idle, which checks whether any are left.
const idleAfter = 300 * time.Millisecond

// print prints records until there are enough, none are left, or ctx ends.
func (r *reading) print(ctx context.Context, stdout io.Writer, cl *client.Consumer, idle func() error) error {
	out := bufio.NewWriterSize(stdout, 64<<10)
	encoder := json.NewEncoder(out)
	if r.escape {
		encoder = json.NewEncoder(command.TerminalJSON{Writer: out})
	}
	encoder.SetEscapeHTML(false)
	for heard := time.Now(); r.wantsMore() && ctx.Err() == nil; {
		wait, cancel := context.WithTimeout(ctx, min(idleAfter, r.timeout))
		fetches := cl.PollRecords(wait, pollMost)
		cancel()
		if e := client.FetchFatal(r.group, fetches); e != nil && client.Is(e, kerr.GroupAuthorizationFailed) {
			return client.Needs(e, "Read on group "+r.group)
		} else if e != nil {
			return client.Needs(e, "Read on topic "+r.topic)
		}
		var handled []*kgo.Record // printed or filtered out
		var untested error
		for rec := range fetches.RecordsAll() {
			if r.printed == r.most {
				break
			}
			if !r.follow && !r.advance(cl, rec) {
				continue
			}
			var key, value []byte
			passes := !rec.Attrs.IsControl()
			if passes {
				r.read++
				key, value, passes, untested = r.decoder.decode(ctx, rec)
			}
			if untested != nil || ctx.Err() != nil { // a signal may have interrupted the wait for a schema
				break
			}
			handled = append(handled, rec)
			if !passes {
				continue
			}
			r.printed++
			if !r.asJSON {
				r.write(out, rec, key, value)
				continue
			}
			j := toJSON(rec)
			j.DecodedKey, j.DecodedValue = key, value
			if err := encoder.Encode(j); err != nil {
				return err
			}
		}
		if err := out.Flush(); err != nil {
			return err
		}
		if r.group != "" {
			cl.MarkCommitRecords(handled...)
		}
		switch {
		case untested != nil && ctx.Err() == nil:
			return untested
		case fetches.NumRecords() > 0:
			heard = time.Now()
		case r.follow && time.Since(heard) > r.timeout:
			return fmt.Errorf("no record arrived for %s", units.FormatDuration(r.timeout))
		case r.follow:
			r.decoder.hint()
		case time.Since(heard) > r.timeout:
			return fmt.Errorf("partitions %s gave no records for %s; see quire topic describe %s",
				command.JoinIDs(slices.Sorted(maps.Keys(r.spans)), ","), units.FormatDuration(r.timeout), r.topic)
		case time.Since(heard) >= idleAfter:
			if err := idle(); err != nil && ctx.Err() == nil {
				return err
			}
		}
	}
	return nil
}

// wantsMore reports whether --count and the end of the spans are both still ahead.
func (r *reading) wantsMore() bool { return r.printed != r.most && (r.follow || len(r.spans) > 0) }

// advance moves past a record, and reports whether it lies before the end.
func (r *reading) advance(cl *client.Consumer, rec *kgo.Record) bool {
	s := r.spans[rec.Partition]
	if s == nil {
		return false
	}
	if s.next = rec.Offset + 1; s.next >= s.end {
		delete(r.spans, rec.Partition)
		cl.PauseFetchPartitions(map[string][]int32{r.topic: {rec.Partition}})
	}
	return rec.Offset < s.end
}

// write prints the fields of a record, with the JSON of its key and value unless that is nil. Flush reports a failed write.
func (r *reading) write(out *bufio.Writer, rec *kgo.Record, key, value []byte) {
	for i, field := range r.fields {
		if i > 0 {
			out.WriteByte('\t')
		}
		switch field {
		case "topic":
			out.WriteString(rec.Topic)
		case "partition":
			out.WriteString(strconv.Itoa(int(rec.Partition)))
		case "offset":
			out.WriteString(strconv.FormatInt(rec.Offset, 10))
		case "time":
			out.WriteString(rec.Timestamp.UTC().Format("2006-01-02T15:04:05.000Z"))
		case "headers":
			var pairs []string
			for _, h := range rec.Headers {
				pairs = append(pairs, h.Key+"="+string(h.Value))
			}
			out.WriteString(command.Printable(strings.Join(pairs, ",")))
		case "key":
			r.writeBytes(out, key, rec.Key)
		case "value":
			r.writeBytes(out, value, rec.Value)
		}
	}
	out.WriteByte('\n')
}

func (r *reading) writeBytes(out *bufio.Writer, decoded, b []byte) {
	if decoded != nil {
		b = decoded
	}
	switch {
	case b == nil:
		out.WriteString("null")
	case len(r.fields) > 1: // a record stays on its line, and a field in its column
		out.WriteString(command.Printable(string(b)))
	case r.escape:
		out.WriteString(command.PrintableExcept(string(b), "\n\t"))
	default:
		out.Write(b)
	}
}

// pollMost is how many records are taken from the client at once.
const pollMost = 10000
