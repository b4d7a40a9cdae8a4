package deadletter

import (
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/guard"
)

// groupsMax bounds the groups with Stats of their own. Further ones share those of the group "".
const groupsMax = 1000

// Stats are what happened to a group's dead letters on this broker since its start.
type Stats struct {
	Group                string
	Written              int64 // records, without those in WithoutCopy
	Writes, FailedWrites int64 // batches
	Dropped, WithoutCopy Tally
	// Stall is the last error of a source partition that has not written since, and is retrying.
	Stall Stall
}

// A Tally counts records, and describes the last of them.
type Tally struct {
	Records           int64
	At                time.Time
	Where, Cause, Fix string
}

// A Stall is a series of failed attempts.
type Stall struct {
	Since, Last  time.Time // zero: there is none
	Where, Cause string
}

// stallEnds is the time without a failed attempt after which a stall is over, as its partition has moved or gone.
const stallEnds = 30 * time.Second

// Lasted returns for how long attempts have been failing.
func (s Stall) Lasted(now time.Time) time.Duration {
	if s.Since.IsZero() || now.Sub(s.Last) > stallEnds {
		return 0
	}
	return now.Sub(s.Since)
}

// Stats returns those of each group that has had dead letters.
func (w *Writer) Stats() (all []Stats) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.groups {
		all = append(all, *s)
	}
	return all
}

func (x *write) count(update func(*Stats)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	group := x.group
	if x.groups[group] == nil && len(x.groups) >= groupsMax {
		group = ""
	}
	if x.groups[group] == nil {
		x.groups[group] = &Stats{Group: group}
	}
	update(x.groups[group])
}

// produced notes the result of a batch, and settles its letters if it is written.
func (x *write) produced(letters []letter, err error) {
	if err != nil {
		x.count(func(s *Stats) { s.FailedWrites++ })
		return
	}
	x.end = int64(letters[len(letters)-1].Offset) + 1
	var bare []letter
	for _, l := range letters {
		if l.noCopy != nil {
			bare = append(bare, l)
		}
	}
	x.count(func(s *Stats) { s.Writes, s.Written = s.Writes+1, s.Written+int64(len(letters)-len(bare)) })
	for _, r := range runsOf(bare) {
		x.lose("dead letters were written without the key and value", func(s *Stats) *Tally { return &s.WithoutCopy },
			r.First, r.Last, bare[0].noCopy)
		bare = bare[r.Len():]
	}
}

// dropped settles offsets whose letters the topic refuses.
func (x *write) dropped(first, last int64, cause *Refusal) {
	x.end = last + 1
	x.lose("dead letters were dropped", func(s *Stats) *Tally { return &s.Dropped }, first, last, cause)
}

// lose reports a loss. keeps I2
func (x *write) lose(message string, kind func(*Stats) *Tally, first, last int64, cause *Refusal) {
	source, fix := x.source.TopicPartition().String(), cause.Fix
	guard.DeadLetterLoss.Error(x.options.Log, message,
		"group", x.group, "partition", source, "first_offset", first, "last_offset", last, "error", cause, "fix", fix)
	x.count(func(s *Stats) {
		l := kind(s)
		*l = Tally{l.Records + last - first + 1, time.Now(), fmt.Sprintf("offset %d of %s", last, source), cause.Error(), fix}
	})
}

// attempted begins, continues or ends a stall.
func (x *write) attempted(err error) {
	now, source, began := time.Now(), x.source.TopicPartition().String(), false
	x.count(func(s *Stats) {
		if began = err != nil && (s.Stall.Since.IsZero() || now.Sub(s.Stall.Last) > stallEnds); began {
			s.Stall = Stall{Since: now, Where: source}
		}
		if s.Stall.Where == source && err != nil {
			s.Stall.Last, s.Stall.Cause = now, err.Error()
		} else if s.Stall.Where == source {
			s.Stall = Stall{}
		}
	})
	if began {
		x.options.Log.Warn("failed to write dead letters, and will retry", "group", x.group, "partition", source, "error", err)
	}
}
