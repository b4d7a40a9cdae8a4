package command

import (
	"fmt"
	"io"
	"strings"
	"time"
)

const (
	progressWidth = 30 // of the bar
	progressEach  = 100 * time.Millisecond
)

// A Progress draws a bar on a terminal, and nothing into a pipe. It belongs to one goroutine.
type Progress struct {
	w           io.Writer // nil: nothing is drawn
	Done, Total int64     // bytes
	drawn       time.Time
	width       int // of the line on the screen
}

// NewProgress draws on stderr if that is a terminal.
func NewProgress(stderr io.Writer) *Progress {
	p := &Progress{}
	if IsTerminal(stderr) {
		p.w = stderr
	}
	return p
}

// Add notes work done, on what.
func (p *Progress) Add(n int64, what string) {
	p.Done += n
	if p.w == nil || time.Since(p.drawn) < progressEach {
		return
	}
	p.drawn = time.Now()
	line := progressLine(p.Done, p.Total, what)
	fmt.Fprintf(p.w, "\r%-*s", p.width, line)
	p.width = len(line)
}

// Clear takes the bar off the screen, before anything else is printed.
func (p *Progress) Clear() {
	if p.w != nil && p.width > 0 {
		fmt.Fprintf(p.w, "\r%*s\r", p.width, "")
		p.width = 0
	}
}

func progressLine(done, total int64, what string) string {
	part := 1.0
	if total > 0 {
		part = min(1, float64(done)/float64(total))
	}
	full := int(part * progressWidth)
	return fmt.Sprintf("[%s%s] %3.0f%% of %s  %s", strings.Repeat("=", full), strings.Repeat(" ", progressWidth-full), part*100, FormatSize(total), what)
}
