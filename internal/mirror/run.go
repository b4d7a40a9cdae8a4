package mirror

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
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

const (
	heartbeatInterval = time.Second
	// leaseTime is how long a heartbeat must stand still before another process takes over.
	leaseTime = 3 * heartbeatInterval
	// abandonedAfter is the age of a heartbeat from which on that is not waited for. It allows for clocks that differ.
	abandonedAfter = time.Minute
)

// Options are the options of Start.
type Options struct {
	Selection
	BytesPerSecond int64  // 0: no limit
	Process        string // names this process to others
	NoCommitPause  bool   // gives up I6
	// Retention replaces RetentionMs. If it is nil, that of the last mirror from the same source applies.
	Retention *int64
}

// A Mirror is a running mirror.
type Mirror struct {
	c    *copier
	run  run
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
	l, err := openLink(ctx, source, target)
	if err == nil {
		err = l.choose(o.Selection)
	}
	if err != nil {
		return nil, err
	}
	c := newCopier(l, private.Mirroring, l.topic)
	c.rate = transfer.NewLimit(o.BytesPerSecond)
	pauses := l.source.quire && !o.NoCommitPause
	c.hold, l.source.watched = hold{possible: pauses, on: pauses}, true
	m := &Mirror{c: c}
	m.run = run{ID: rand.Text(), Process: o.Process, From: strings.Join(source.Seeds, ","), Source: l.source.id, KnowsRoles: true}
	err = target.Retry(ctx, nil, func() error {
		warnings, err := l.preflight(ctx, o.Retention)
		c.warn("preflight", warnings...)
		if err == nil {
			c.window, err = l.source.measureWindow(ctx, o.BytesPerSecond)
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
	c.start(ctx)
	points := &checkpointer{copier: c, groups: groupCopier{link: c.link, origin: c.origin}, succeeded: time.Now()}
	c.repeat(ctx, task{"Copying transactions and group offsets", time.Second, c.cutDue, points.checkpoint})
	c.repeat(ctx, task{"Asking the source's other brokers", 2 * time.Second, nil, (&brokerWatch{copier: c}).askNext})
	c.repeat(ctx, task{"Copying topic configs", 3 * time.Second, nil, c.copyConfigs})
	c.repeat(ctx, task{"Copying ACLs and users", 3 * time.Second, nil, c.copySecurity})
	c.repeat(ctx, task{copyingErasures, 2 * time.Second, nil, c.copyErasures})
	c.repeat(ctx, task{"Telling the source of its copy", 5 * time.Second, nil, c.announceTarget()})
	c.repeat(ctx, task{"Reporting findings", time.Second / 2, nil, c.publishFindings})
	c.repeat(ctx, task{"Checking the copies' ends", time.Minute, c.state.failed, c.checkEnds})
	c.repeat(ctx, task{"Checking the promoted topics", 30 * time.Second, nil, c.checkHandedOver})
	c.repeat(ctx, task{"Waiting for a reversal", 2 * time.Second, nil, c.watchOtherWay()})
	c.repeat(ctx, task{"Removing old state", 10 * time.Minute, nil, (&sweeper{link: c.link}).sweep})
	c.work.Go(func() {
		for timing.Sleep(ctx, heartbeatInterval) {
			err := m.heartbeat(ctx, false)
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
	if m.c.intoHome() {
		return 0
	}
	return m.c.RetentionMs
}

// Done is closed when the mirror has ended.
func (m *Mirror) Done() <-chan struct{} { return m.done }

// Close ends the mirror, so that the next one can start at once. It returns a *SecondError if another has taken over.
func (m *Mirror) Close() error {
	m.stop(nil)
	m.c.work.Wait()
	if err := m.err(); errors.As(err, new(*SecondError)) {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaseTime)
	defer cancel()
	return m.heartbeat(ctx, true)
}

// takeLease waits until the last heartbeat has stood still for leaseTime, and then writes the first of this run.
func (m *Mirror) takeLease(ctx context.Context) error {
	var first, last run
	err := m.c.state.read(ctx, func(t *table) { first = get[run](t, runKey) })
	free := first.ID == "" || first.ID == m.run.ID || first.Ended || time.Since(time.UnixMilli(first.Time)) > abandonedAfter
	beats := func() bool { return (last.ID != first.ID || last.Time != first.Time) && !last.Ended }
	mayBeInFlight := true // the last heartbeat of a process that was killed
	for began := time.Now(); !free && err == nil && time.Since(began) < leaseTime; free = last.Ended {
		timing.Sleep(ctx, heartbeatInterval/4)
		if err = m.c.state.read(ctx, func(t *table) { last = get[run](t, runKey) }); err == nil && beats() {
			if !mayBeInFlight {
				return &SecondError{last.Process}
			}
			first, began, mayBeInFlight = last, time.Now(), false
		}
	}
	if err != nil {
		return err
	}
	return m.c.state.update(ctx, func(t *table) {
		if last = get[run](t, runKey); beats() && last.ID != m.run.ID {
			t.err = &SecondError{last.Process}
		}
		m.c.noteRole(t)
		freezeProgress(t, last, nil)
		begun := m.run
		begun.Time, begun.OffsetsAhead = time.Now().UnixMilli(), last.OffsetsAhead
		m.c.offsetsAhead = last.OffsetsAhead // no task runs yet
		if last.GroupsCopied > 0 {
			begun.GroupsCopied, m.c.groupsAt = last.GroupsCopied, time.UnixMilli(last.GroupsCopied)
		}
		t.set(runKey, begun)
	})
}

func (m *Mirror) heartbeat(ctx context.Context, ended bool) error {
	return m.c.state.update(ctx, func(t *table) {
		last := get[run](t, runKey)
		if last.ID != m.run.ID && last.ID != "" {
			t.err = &SecondError{last.Process}
		}
		m.c.noteRole(t)
		m.c.mu.Lock()
		defer m.c.mu.Unlock()
		now := m.currentRun()
		now.Ended = ended
		t.set(runKey, now)
		current := map[string]bool{}
		for _, copied := range m.c.topics {
			current[progressKey(copied.ID)] = true
			t.set(progressKey(copied.ID), copied.progress(now.ID))
			for _, p := range copied.partitions {
				if p.marks != (marks{}) {
					t.set(marksKey(copied.ID, p.Partition), p.marks)
				}
			}
		}
		freezeProgress(t, last, current)
	})
}

// freezeProgress keeps the next heartbeat from vouching for the topics that it does not cover.
func freezeProgress(t *table, last run, covered map[string]bool) {
	for key := range t.values {
		if !covered[key] && strings.HasPrefix(key, topicPrefix) && strings.HasSuffix(key, "/progress") {
			p := get[progress](t, key)
			p.Complete, p.Lag = cmp.Or(p.Complete, last.Time), nil
			t.set(key, p)
		}
	}
}

// currentRun is called with mu held.
func (m *Mirror) currentRun() run {
	now := m.run
	now.Time, now.Whole, now.Warnings = time.Now().UnixMilli(), m.c.hold.whole, append(m.c.currentWarnings(), m.c.roleWarnings()...)
	now.OffsetsAhead, now.GroupsCopied = m.c.offsetsAhead, m.c.groupsAt.UnixMilli()
	return now
}

// Status describes the topics that this process copies, without a request.
func (m *Mirror) Status() (_ Status, copiedBytes int64) {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	now := m.currentRun()
	s := newStatus(now)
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
		s.Topics = append(s.Topics, topicStatus(name, len(t.partitions), t.withFinding(), t.progress(now.ID), now))
	}
	return s, m.c.copiedBytes
}
