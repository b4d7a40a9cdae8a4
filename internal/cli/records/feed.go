package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/writer"
)

// linger is how long a record may wait for more input.
const linger = 100 * time.Millisecond

var errEnded = errors.New("the writing has ended")

// A feed writes the records of an input to a topic.
type feed struct {
	topic          string
	input          input
	to             destination
	headers        []kgo.RecordHeader
	partition      int32 // -1: by key
	keepPartitions bool
	limit          int // of a record's size, while it is read
	stderr         io.Writer
	ctx            context.Context // ends with a second signal

	// mu guards the fields below, which the goroutine that reads shares with the one that flushes.
	mu              lock.Mutex
	writer          *writer.Writer
	ended           bool
	keys, values    serde.Reconciler
	plain           plainWarning
	warnedOfSeconds bool
	lastLine        int   // of the last record that the writer has got
	moved           int64 // copies that their key has sent to another partition than the original's
}

// run writes the input. The first signal ends the reading, and the second the writing.
// After a failure or a signal, the goroutine that reads is left waiting for input until the process ends.
func (f *feed) run(ctx context.Context, env command.Env) error {
	signals := env.Signals()
	ctx, abandon := context.WithCancelCause(ctx)
	defer abandon(nil)
	if f.ctx = ctx; f.input.readsStdin() && command.IsTerminal(env.Stdin) {
		fmt.Fprintln(env.Stderr, "Type the records, and end with Ctrl-D.")
	}
	inputEnds, finished := make(chan error, 2), make(chan error, 1)
	go func() { inputEnds <- f.input.read(env.Stdin, f.limit, f) }()
	go func() { finished <- f.flushUntil(inputEnds) }()
	for interrupted := false; ; interrupted = true {
		select {
		case err := <-finished:
			return f.report(err)
		case sig := <-signals:
			if exit := (&command.ExitError{Code: command.SignalCode(sig)}); interrupted {
				abandon(exit)
			} else {
				inputEnds <- exit
			}
		}
	}
}

// flushUntil sends what was read, also after the input has failed. It returns the failure that concerns the earliest line.
func (f *feed) flushUntil(inputEnds <-chan error) error {
	for {
		var inputErr error
		ended := false
		select {
		case inputErr = <-inputEnds:
			ended = true
		case <-time.After(linger):
		}
		f.mu.Lock()
		err := f.writer.Flush(f.ctx)
		if err == nil {
			err = f.to.flush()
		}
		f.ended = ended || err != nil
		f.mu.Unlock()
		if err != nil {
			return err
		} else if ended {
			return inputErr
		}
	}
}

func (f *feed) write(r *kgo.Record, line int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended {
		return errEnded
	}
	r.Partition = -1
	return f.hand(r, line)
}

func (f *feed) refuse(r *kgo.Record, line int, cause error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended {
		return errEnded
	}
	r.Partition, r.Headers, f.lastLine = f.partition, append(r.Headers, f.headers...), line
	return f.writer.Refuse(f.ctx, r, int64(line), unusableRecord{cause})
}

// An unusableRecord is the cause of a refusal by the input, and not by the topic.
type unusableRecord struct{ error }

func (e unusableRecord) Unwrap() error { return e.error }

func (f *feed) writeJSON(text []byte, line int) error {
	e, err := fromJSON(text)
	if err != nil {
		return fmt.Errorf("line %d: %w", line, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended {
		return errEnded
	}
	if err = e.reconcile(f.ctx, &f.keys, true); err == nil {
		err = e.reconcile(f.ctx, &f.values, false)
	}
	if f.keepPartitions && (e.Partition < 0 || int(e.Partition) >= f.writer.Partitions()) {
		err = fmt.Errorf(`--keep-partitions needs a "partition" from 0 to %d`, f.writer.Partitions()-1)
	}
	switch {
	case serde.IsUnavailable(err):
		return fmt.Errorf("line %d: %w", line, err)
	case err != nil:
		f.lastLine = line
		return f.writer.Refuse(f.ctx, &kgo.Record{Value: text}, int64(line), unusableLine{err})
	}
	f.warnOfSeconds(e.Record, line)
	origin := e.Partition
	err = f.hand(e.Record, line)
	if err == nil && origin >= 0 && e.Key != nil && f.partition < 0 && e.Partition != origin {
		f.moved++
	}
	return err
}

// hand gives a record to the writer. The caller holds mu.
func (f *feed) hand(r *kgo.Record, line int) error {
	if len(r.Key)+len(r.Value) > f.limit { // the input may have cut it short
		return tooLarge(f.limit, line)
	}
	if f.partition >= 0 {
		r.Partition = f.partition
	}
	r.Headers, f.lastLine = append(r.Headers, f.headers...), line
	f.plain.check(f.stderr, r, line)
	return f.writer.Write(f.ctx, r, int64(line))
}

// warnOfSeconds warns once about a timestamp that is in 1970 as milliseconds, and from 2001 to 2286 as seconds.
func (f *feed) warnOfSeconds(r *kgo.Record, line int) {
	if ms := r.Timestamp.UnixMilli(); !f.warnedOfSeconds && ms >= 1e9 && ms < 1e10 {
		f.warnedOfSeconds = true
		fmt.Fprintf(f.stderr, "Warning: line %d: timestamps are in milliseconds, so %d is %s.\n",
			line, ms, r.Timestamp.UTC().Format(time.DateOnly))
	}
}

func tooLarge(limit, line int) error {
	return fmt.Errorf("line %d is too large: a record must fit the topic's max.message.bytes, a third of the broker's memory limit, "+
		"and max.request.size of --command-config, now %s", line, units.FormatSize(int64(limit)))
}

// explain names the line of a refused record, and the flag that may help.
func (f *feed) explain(r *writer.Refusal) string {
	reason, advice := command.Printable(r.Cause.Error()), adviceOn(r.Cause)
	switch {
	case errors.As(r.Cause, new(unusableRecord)), errors.As(r.Cause, new(unusableLine)):
		return fmt.Sprintf("line %d: %s", r.Position, reason)
	case errors.Is(r.Cause, writer.ErrNoKey), strings.Contains(reason, "without key"):
		advice = "; a compacted topic needs --key, --key-separator or --key-field"
	case strings.Contains(reason, "has no schema id"):
		advice = "; name the topic's subjects with --subject and --key-subject"
	}
	return fmt.Sprintf("line %d was refused: %s%s", r.Position, reason, advice)
}

// report says what was written, once the writer is no longer used.
func (f *feed) report(err error) error {
	result, verb := f.writer.Result(), "Wrote"
	if f.input.dryRun {
		verb = "Would write"
	}
	fmt.Fprintf(f.stderr, "%s %s to %s.\n", verb, command.Count(result.Written, "record"), f.topic)
	if f.moved > 0 && f.writer.Partitions() > 1 && result.Written > 0 {
		fmt.Fprintf(f.stderr, "Warning: %s with a key changed partition, so other records of those keys may be elsewhere. "+
			"--keep-partitions avoids that.\n", command.Count(f.moved, "record"))
	}
	refusal, isRefusal := errors.AsType[*writer.Refusal](err)
	switch {
	case len(result.Beyond)+len(result.Doubtful) > 0, len(result.Missing) > 0 && !isRefusal:
		fmt.Fprintln(f.stderr, whatIsMissing(result))
	case errors.As(err, new(*command.ExitError)) && f.lastLine > 0:
		fmt.Fprintf(f.stderr, "The last record was that of line %d.\n", f.lastLine)
	}
	switch {
	case isRefusal:
		return errors.New(f.explain(refusal))
	case errors.Is(err, writer.ErrStalled):
		return fmt.Errorf("%w; see quire topic describe", err)
	}
	return err
}

// whatIsMissing says exactly which lines a failure has left out.
func whatIsMissing(r writer.Result) string {
	text := fmt.Sprintf("The input is not written from line %d on", r.Missing[0])
	if len(r.Beyond) > 0 {
		text += ", except for " + lineRanges(r.Beyond)
	}
	if len(r.Doubtful) > 0 {
		text += ". The cluster has not said whether it has " + lineRanges(r.Doubtful)
	}
	return text + "."
}

// lineRanges takes numbers in ascending order.
func lineRanges(lines []int64) string {
	var ranges []string
	for i := 0; i < len(lines); i++ {
		first := lines[i]
		for i+1 < len(lines) && lines[i+1] <= lines[i]+1 {
			i++
		}
		if lines[i] == first {
			ranges = append(ranges, fmt.Sprint(first))
		} else {
			ranges = append(ranges, fmt.Sprintf("%d-%d", first, lines[i]))
		}
	}
	if lines[0] == lines[len(lines)-1] {
		return "line " + ranges[0]
	}
	return "lines " + strings.Join(ranges, ", ")
}
