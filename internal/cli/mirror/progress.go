package mirror

import (
	"fmt"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/copying"
)

const (
	// A line of progress is printed this often while the mirror is behind, and while it is not.
	behindInterval, steadyInterval = 5 * time.Second, time.Minute
	// steadyLag is the lag in seconds up to which the mirror is said to keep up.
	steadyLag = 2
)

// showProgress prints the progress, and each new warning, until the mirror ends.
func (c *mirrorCommand) showProgress(m *copying.Mirror) {
	var printed time.Time
	var last summary
	var shown []string
	sampled := time.Now()
	for ticks := time.Tick(time.Second); ; {
		select {
		case <-m.Done():
			return
		case <-ticks:
		}
		status, copied := m.Status()
		now := summarize(status, copied)
		due := time.Since(printed) >= steadyInterval || (!now.keepsUp() && time.Since(printed) >= behindInterval)
		if !due && now.keepsUp() == last.keepsUp() && now.topics == last.topics && len(problemsOf(status)) == len(shown) {
			continue
		}
		rate := float64(copied-last.copied) / time.Since(sampled).Seconds()
		c.say("%s %s; copied %s (%s/s)", formatTime(time.Now()), now, units.FormatSize(copied), units.FormatSize(int64(rate)))
		c.warn(slices.DeleteFunc(problemsOf(status), func(text string) bool { return slices.Contains(shown, text) }))
		printed, sampled, last, shown = time.Now(), time.Now(), now, problemsOf(status)
	}
}

// problemsOf returns the warnings of a mirror, and those of its first few topics.
func problemsOf(s mirror.Status) []string {
	const shown = 20
	all := slices.Concat(s.Warnings, reasonsOf(s.Topics))
	return all[:min(len(all), shown)]
}

type summary struct {
	topics, stopped, unknown int
	records, copied          int64
	seconds                  float64
}

func summarize(s mirror.Status, copied int64) summary {
	sum := summary{topics: len(s.Topics), copied: copied}
	for _, t := range s.Topics {
		switch {
		case t.State == mirror.Stopped:
			sum.stopped++
			continue
		case t.LagRecords == nil:
			sum.unknown++
		default:
			sum.records += *t.LagRecords
		}
		sum.seconds = max(sum.seconds, *t.LagSeconds)
	}
	return sum
}

func (s summary) keepsUp() bool { return s.unknown == 0 && s.seconds <= steadyLag }

func (s summary) String() string {
	if s.topics == 0 {
		return "no topic is being copied (new ones are first created at the target, and promoted ones are left alone)"
	}
	text := count(s.topics, "topic")
	if s.stopped > 0 {
		text += fmt.Sprintf(", %d stopped", s.stopped)
	}
	if s.stopped == s.topics {
		return text
	}
	if s.unknown > 0 {
		return fmt.Sprintf("%s, %d waiting; lag %.1f s", text, s.unknown, s.seconds)
	}
	return fmt.Sprintf("%s; lag %s, %.1f s", text, command.Count(s.records, "record"), s.seconds)
}
