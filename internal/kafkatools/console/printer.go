package console

import (
	"bufio"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
)

// A consolePrinter polls and prints for the console consumers. It ends when it has enough records, times out, is interrupted, or its
// output is closed. It runs on its caller's goroutine.
type consolePrinter struct {
	env       command.Env
	cl        *client.Consumer
	formatter formatter
	logger    string        // the class name in log lines
	most      int64         // messages; -1: without end
	perPoll   int64         // messages that are taken from the client at once, and printed before output is flushed
	timeout   time.Duration // between messages
	fatal     func(kgo.Fetches) error
	taken     func(fetches kgo.Fetches)         // called before they are printed
	done      func(r *kgo.Record, refused bool) // called once a record is written, or refused by the formatter
	// Logged when a record that cannot be formatted is skipped; "": such a record ends the tool.
	goOn     string
	out      *bufio.Writer
	buffered []*kgo.Record // formatted, and not known to be written
	count    int64
}

// run polls and prints. It returns the error of a record that cannot be formatted, and logs any other reason for ending.
func (c *consolePrinter) run(ctx context.Context) error {
	c.out = bufio.NewWriterSize(c.env.Stdout, 64<<10)
	defer c.out.Flush()
	deadline := time.Now().Add(c.timeout)
	for c.most < 0 || c.count < c.most {
		want := c.perPoll
		if c.most >= 0 {
			want = min(want, c.most-c.count)
		}
		poll, cancel := context.WithDeadline(ctx, deadline)
		fetches := c.cl.PollRecords(poll, int(want))
		late := poll.Err() != nil
		cancel()
		c.taken(fetches)
		if stop, err := c.print(fetches); stop || err != nil {
			return err
		}
		if fetches.NumRecords() > 0 {
			deadline = time.Now().Add(c.timeout)
		}
		fatal := c.fatal(fetches)
		switch {
		case ctx.Err() != nil:
			return nil
		case fatal != nil:
			c.terminate(fatal)
			return nil
		case fetches.NumRecords() > 0:
		case late:
			c.terminate(javacompat.Throw(javacompat.KafkaErrors+"TimeoutException", ""))
			return nil
		}
	}
	return nil
}

// terminate logs why the consumer ends.
func (c *consolePrinter) terminate(err error) {
	javacompat.LogLine(c.env.Stderr, "ERROR", "Error processing message, terminating consumer process: ",
		c.logger, javacompat.AsException(err))
}

// print prints records. stop means that the output is closed.
func (c *consolePrinter) print(fetches kgo.Fetches) (stop bool, err error) {
	for r := range fetches.RecordsAll() {
		c.count++
		err := c.formatter.write(c.out, r)
		if err == nil {
			c.buffered = append(c.buffered, r)
			continue
		}
		e, refused := err.(*javacompat.Exception)
		if !refused || !c.flush() { // writing has failed, not formatting
			return c.closed(), nil
		}
		c.done(r, true)
		if c.goOn == "" {
			return true, e
		}
		javacompat.LogLine(c.env.Stderr, "ERROR", "Error processing message, "+c.goOn+" this message: ", c.logger, e)
	}
	if !c.flush() {
		return c.closed(), nil
	}
	return false, nil
}

// flush reports whether the output took the buffered records. Only then are they done, so that none is committed unwritten.
func (c *consolePrinter) flush() bool {
	if c.out.Flush() != nil {
		return false
	}
	for _, r := range c.buffered {
		c.done(r, false)
	}
	clear(c.buffered)
	c.buffered = c.buffered[:0]
	return true
}

func (c *consolePrinter) closed() bool {
	fmt.Fprintln(c.env.Stderr, "Unable to write to standard out, closing consumer.")
	return true
}
