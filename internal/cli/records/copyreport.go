package records

import (
	"fmt"
	"io"
	"time"

	"github.com/quire-log/quire/internal/command"
)

// lineEvery is how often a copy prints its progress where it cannot draw it.
const lineEvery = 10 * time.Second

// A copyMeter shows how far a copy has come.
type copyMeter struct {
	stderr           io.Writer
	bar              *command.Progress
	started, printed time.Time
}

func newCopyMeter(stderr io.Writer) copyMeter {
	return copyMeter{stderr: stderr, bar: command.NewProgress(stderr), started: time.Now(), printed: time.Now()}
}

func (m *copyMeter) show(e *extent, began, now copyProgress) {
	var done, total int64
	for p, s := range e.spans {
		done, total = done+now.Positions[p]-began.Positions[p], total+max(s.end-began.Positions[p], 0)
	}
	text := fmt.Sprintf("Read %d%%, and copied %s.", 100*done/max(total, 1), command.Count(now.Copied-began.Copied, "record"))
	if m.bar.Add(0, text); !command.IsTerminal(m.stderr) && time.Since(m.printed) >= lineEvery {
		m.printed = time.Now()
		fmt.Fprintln(m.stderr, text)
	}
}

func (m *copyMeter) clear() {
	if m.bar != nil {
		m.bar.Clear()
	}
}

func (c *copier) say(format string, args ...any) {
	c.meter.clear()
	fmt.Fprintf(c.env.Stderr, format+"\n", args...)
}

// report says what is committed. failure is what has ended the run, or nil.
func (c *copier) report(failure error) {
	c.meter.clear()
	c.selection.hint()
	copied := command.Count(c.progress.Copied-c.began.Copied, "record")
	if c.began.Copied > 0 {
		c.say("Copied %s to %s, after %d in earlier runs.", copied, c.target.name, c.began.Copied)
	} else {
		c.say("Copied %s to %s.", copied, c.target.name)
	}
	if erased := c.progress.Erased - c.began.Erased; erased > 0 {
		c.say("Left out %s from before the erasure of their keys from %s.", command.Count(erased, "record"), c.target.name)
	}
	if c.began.Refused > 0 {
		c.say("Earlier runs have refused %s, which their files of rejects name.", command.Count(c.began.Refused, "record"))
	}
	if failure != nil {
		c.say("The same command continues the copy.")
		return
	}
	if c.heldBack > 0 {
		c.say("Open transactions hold back the last records of %s. The same command copies them later.",
			command.Count(c.heldBack, "partition"))
	}
}
