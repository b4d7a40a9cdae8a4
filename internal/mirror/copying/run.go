package copying

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// Options are the options of Start.
type Options struct {
	mirror.Selection
	BytesPerSecond int64  // 0: no limit
	Process        string // names this process to others
	NoCommitPause  bool   // gives up I6
	// Retention replaces RetentionMs. If it is nil, that of the last mirror from the same source applies.
	Retention *int64
}

// A Mirror is a running mirror.
type Mirror struct {
	c    *Copier
	run  mirror.Run
	done <-chan struct{}
	stop context.CancelCauseFunc
	err  func() error
}

// A SecondError means that another process mirrors into the same target.
type SecondError struct{ Process string }

func (e *SecondError) Error() string {
	return fmt.Sprintf("another mirror is already running into this cluster (%s), and only one can", e.Process)
}

// Start checks both clusters, and then mirrors until ctx ends or another mirror takes over. It outlasts all other failures.
// The caller must call Close.
func Start(ctx context.Context, source, target *transfer.Cluster, o Options) (*Mirror, error) {
	l, err := mirror.OpenLink(ctx, source, target)
	if err == nil {
		err = l.Choose(o.Selection)
	}
	if err != nil {
		return nil, err
	}
	c := NewCopier(l, private.Mirroring, l.Topic)
	c.rate = transfer.NewLimit(o.BytesPerSecond)
	pauses := l.Source.Quire && !o.NoCommitPause
	c.hold, l.Source.Watched = hold{possible: pauses, on: pauses}, true
	m := &Mirror{c: c}
	m.run = mirror.Run{ID: rand.Text(), Process: o.Process, From: strings.Join(source.Seeds, ","), Source: l.Source.ID, KnowsRoles: true}
	err = target.Retry(ctx, nil, func() error {
		warnings, err := preflight(ctx, l, o.Retention)
		c.warn("preflight", warnings...)
		if err == nil {
			c.window, err = measureWindow(ctx, l.Source, o.BytesPerSecond)
		}
		return err
	})
	m.run.Selection, c.groupsAt = l.Selection, time.Now()
	if err == nil {
		err = target.Retry(ctx, nil, func() error { return m.takeLease(ctx) })
	}
	if err != nil {
		return nil, err
	}
	ctx, m.stop = context.WithCancelCause(ctx)
	m.done, m.err = ctx.Done(), func() error { return context.Cause(ctx) }
	m.startTasks(ctx)
	return m, nil
}

func (m *Mirror) startTasks(ctx context.Context) {
	c := m.c
	c.Start(ctx)
	points := &checkpointer{Copier: c, groups: GroupCopier{Link: c.Link, Origin: c.origin}, succeeded: time.Now()}
	c.repeat(ctx, task{"Copying transactions and group offsets", time.Second, c.cutDue, points.checkpoint})
	c.repeat(ctx, task{"Asking the source's other brokers", 2 * time.Second, nil, (&brokerWatch{Copier: c}).askNext})
	c.repeat(ctx, task{"Copying topic configs", 3 * time.Second, nil, c.CopyConfigs})
	c.repeat(ctx, task{"Copying ACLs and users", 3 * time.Second, nil, c.CopySecurity})
	c.repeat(ctx, task{copyingErasures, 2 * time.Second, nil, c.CopyErasures})
	c.repeat(ctx, task{"Telling the source of its copy", 5 * time.Second, nil, c.announceTarget()})
	c.repeat(ctx, task{"Reporting findings", time.Second / 2, nil, c.publishFindings})
	c.repeat(ctx, task{"Checking the copies' ends", time.Minute, c.State.Failed, c.checkEnds})
	c.repeat(ctx, task{"Checking the promoted topics", 30 * time.Second, nil, c.checkHandedOver})
	c.repeat(ctx, task{"Waiting for a reversal", 2 * time.Second, nil, c.watchOtherWay()})
	c.repeat(ctx, task{"Removing old state", 10 * time.Minute, nil, (&mirror.Sweeper{Link: c.Link}).Sweep})
	c.work.Go(func() {
		for timing.Sleep(ctx, mirror.HeartbeatInterval) {
			err := m.Heartbeat(ctx, false)
			if errors.As(err, new(*SecondError)) {
				m.stop(err)
			}
			c.noteOutcome("Storing the progress", err)
		}
	})
}

// PausesCommits reports whether the mirror delays the source's commits while its topics have transactions.
func (m *Mirror) PausesCommits() bool { return m.c.hold.possible }

// RetentionMs is that of the Selection, or 0 if it has no effect.
func (m *Mirror) RetentionMs() int64 {
	if m.c.IntoHome() {
		return 0
	}
	return m.c.RetentionMs
}

// Done is closed when the mirror has ended.
func (m *Mirror) Done() <-chan struct{} { return m.done }

// Stop ends the mirror, and keeps its lease.
func (m *Mirror) Stop() {
	m.stop(nil)
	m.c.Wait()
}

// Close ends the mirror, so that the next one can start at once. It returns a *SecondError if another has taken over.
func (m *Mirror) Close() error {
	m.Stop()
	if err := m.err(); errors.As(err, new(*SecondError)) {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), mirror.LeaseTime)
	defer cancel()
	return m.Heartbeat(ctx, true)
}

// takeLease waits until the last heartbeat has stood still for LeaseTime, and then writes the first of this run.
func (m *Mirror) takeLease(ctx context.Context) error {
	var first, last mirror.Run
	err := m.c.State.Read(ctx, func(t *mirror.Table) { first = mirror.Get[mirror.Run](t, mirror.RunKey) })
	free := first.ID == "" || first.ID == m.run.ID || first.Ended || time.Since(time.UnixMilli(first.Time)) > mirror.AbandonedAfter
	beats := func() bool { return (last.ID != first.ID || last.Time != first.Time) && !last.Ended }
	mayBeInFlight := true // the last heartbeat of a process that was killed
	for began := time.Now(); !free && err == nil && time.Since(began) < mirror.LeaseTime; free = last.Ended {
		timing.Sleep(ctx, mirror.HeartbeatInterval/4)
		if err = m.c.State.Read(ctx, func(t *mirror.Table) { last = mirror.Get[mirror.Run](t, mirror.RunKey) }); err == nil && beats() {
			if !mayBeInFlight {
				return &SecondError{last.Process}
			}
			first, began, mayBeInFlight = last, time.Now(), false
		}
	}
	if err != nil {
		return err
	}
	return m.c.State.Update(ctx, func(t *mirror.Table) {
		if last = mirror.Get[mirror.Run](t, mirror.RunKey); beats() && last.ID != m.run.ID {
			t.Err = &SecondError{last.Process}
		}
		m.c.NoteRole(t)
		freezeProgress(t, last, nil)
		begun := m.run
		begun.Time, begun.OffsetsAhead = time.Now().UnixMilli(), last.OffsetsAhead
		m.c.offsetsAhead = last.OffsetsAhead // no task runs yet
		if last.GroupsCopied > 0 {
			begun.GroupsCopied, m.c.groupsAt = last.GroupsCopied, time.UnixMilli(last.GroupsCopied)
		}
		t.Set(mirror.RunKey, begun)
	})
}

// Heartbeat renews the lease and stores the progress. The mirror calls it every second.
func (m *Mirror) Heartbeat(ctx context.Context, ended bool) error {
	return m.c.State.Update(ctx, func(t *mirror.Table) {
		last := mirror.Get[mirror.Run](t, mirror.RunKey)
		if last.ID != m.run.ID && last.ID != "" {
			t.Err = &SecondError{last.Process}
		}
		m.c.NoteRole(t)
		m.c.mu.Lock()
		defer m.c.mu.Unlock()
		now := m.currentRun()
		now.Ended = ended
		t.Set(mirror.RunKey, now)
		current := map[string]bool{}
		for _, copied := range m.c.topics {
			current[mirror.ProgressKey(copied.ID)] = true
			t.Set(mirror.ProgressKey(copied.ID), copied.progress(now.ID))
			for _, p := range copied.partitions {
				if p.marks != (mirror.Marks{}) {
					t.Set(mirror.MarksKey(copied.ID, p.Partition), p.marks)
				}
			}
		}
		freezeProgress(t, last, current)
	})
}

// freezeProgress keeps the next heartbeat from vouching for the topics that it does not cover.
func freezeProgress(t *mirror.Table, last mirror.Run, covered map[string]bool) {
	for key := range t.Values {
		if !covered[key] && strings.HasPrefix(key, mirror.TopicPrefix) && strings.HasSuffix(key, "/progress") {
			p := mirror.Get[mirror.Progress](t, key)
			p.Complete, p.Lag = cmp.Or(p.Complete, last.Time), nil
			t.Set(key, p)
		}
	}
}

// currentRun is called with mu held.
func (m *Mirror) currentRun() mirror.Run {
	now := m.run
	now.Time, now.Whole, now.Warnings = time.Now().UnixMilli(), m.c.hold.whole, append(m.c.currentWarnings(), m.c.RoleWarnings()...)
	now.OffsetsAhead, now.GroupsCopied = m.c.offsetsAhead, m.c.groupsAt.UnixMilli()
	return now
}

// Status describes the topics that this process copies, without a request.
func (m *Mirror) Status() (_ mirror.Status, copiedBytes int64) {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	now := m.currentRun()
	s := mirror.NewStatus(now)
	if !m.c.NoGroups && len(m.c.topics) > 0 {
		s.GroupsCopied = m.c.groupsAt
	}
	for _, w := range m.c.warnings {
		if w.failure && time.Now().After(w.from) {
			s.Failures++
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.c.topics)) {
		t := m.c.topics[name]
		s.Topics = append(s.Topics, mirror.NewTopicStatus(name, len(t.partitions), t.withFinding(), t.progress(now.ID), now))
	}
	return s, m.c.copiedBytes
}

// Counts describe the work of a mirror.
type Counts struct {
	Fetchers int
	Gaps     int // the times that a partition has become unchecked
	Missed   int // the partitions of which the source has deleted records before they were copied
}

// Counts returns the present ones.
func (m *Mirror) Counts() Counts {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	counts := Counts{Fetchers: len(m.c.fetchers)}
	for p := range m.c.partitions {
		counts.Gaps += p.gaps
		if p.marks.Missed.To > 0 {
			counts.Missed++
		}
	}
	return counts
}
