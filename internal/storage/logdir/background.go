package logdir

import (
	"context"
	"math"
	"time"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/segments"
)

// Start runs these loops, and Stop waits for them:
//
//	checkpoints  one loop for each file; it writes only if the content has changed or the file is missing
//	retention    deletes the segments that each topic's settings no longer keep
//	files        notices segment files that were removed or shortened, and restores meta.properties
//	cleaners     compact one log each at a time: see package cleaner
//	expiry       drops idle producers
//	disks        checks free space: see diskWatch
//	prober       brings failed logs and directories back online
//	removal      removes the directories of deleted partitions after their delay

// Start begins the background work.
func (m *Manager) Start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stop != nil || m.closed {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	delay := millis(m.o.InitialTaskDelayMs)
	loop := func(delay time.Duration, everyMs int64, do func(context.Context)) {
		if every := millis(everyMs); every > 0 {
			m.loops.Go(func() { segments.Repeat(ctx, delay, every, do) })
		}
	}
	m.loops.Go(func() { m.eachDir(m.writeMissing)(ctx) })
	loop(delay, m.o.FlushCheckpointMs, m.eachDir(m.writeRecoveryPoints))
	loop(delay, m.o.LogStartCheckpointMs, m.eachDir(m.writeLogStarts))
	loop(0, m.o.HighWatermarkCheckpointMs, m.eachDir(m.refreshAndWriteWatermarks))
	loop(delay, m.o.RetentionCheckMs, m.retention.apply)
	loop(millis(fileCheckMs), fileCheckMs, m.checkFiles)
	// The first check waits, so that the producers restored with a log have time to continue.
	loop(millis(m.o.ProducerExpirationCheckMs), m.o.ProducerExpirationCheckMs, m.expireProducers)

	for _, d := range m.dirs {
		if d.offline() != nil {
			continue
		}
		for _, name := range d.found.deleted {
			m.remover.add(removal{dir: d, name: name}, millis(m.o.SegmentDeleteDelayMs))
		}
	}
	m.loops.Go(func() { m.remover.run(ctx) })
	for _, d := range m.dirs {
		if d.offline() == nil {
			m.watchDisk(d, false)
		}
	}
	loop(millis(m.o.Disk.CheckMs), m.o.Disk.CheckMs, m.watchDisks)
	loop(millis(m.o.Disk.CheckMs), m.o.Disk.CheckMs, m.retention.overrideFloors) // it waits for the controller
	m.loops.Go(func() { m.prober.run(ctx, m) })
	m.cleaner.Start(ctx)
}

// Stop ends the background work for good, so that the Owner can close before the logs do. Close and Abort include it.
func (m *Manager) Stop() {
	m.mu.RLock()
	stop := m.stop
	m.mu.RUnlock()
	if stop != nil {
		stop()
	}
	m.loops.Wait()
	m.cleaner.Wait()
}

// millis converts ms to a Duration. It returns 0, meaning never, for values that are not positive or too large, such as
// log.flush.scheduler.interval.ms=9223372036854775807.
func millis(ms int64) time.Duration {
	if ms <= 0 || ms > math.MaxInt64/int64(time.Millisecond) {
		return 0
	}
	return time.Duration(ms) * time.Millisecond
}

// eachDir returns a task that runs write on each online directory. A failed write is retried at the next run; write
// itself decides whether the directory goes offline.
func (ds *dirSet) eachDir(write func(*dataDir) error) func(context.Context) {
	return func(context.Context) {
		for _, d := range ds.dirs {
			if d.offline() != nil {
				continue
			}
			if err := write(d); err != nil {
				ds.log.Error("checkpoint write failed", "directory", d.path, "error", err)
			}
		}
	}
}

// Maintain runs one round of the periodic work on the caller's goroutine, for deterministic tests that do not call Start.
func (m *Manager) Maintain(ctx context.Context) {
	if m.prober.check(ctx, m, millis(m.o.Disk.CheckMs)) {
		m.owner.Load().BackOnline()
	}
	m.retention.apply(ctx)
	m.eachDir(m.writeCheckpoints)(ctx)
}

// fileCheckMs is the pause between two checks of the segment files. A check costs one stat for each.
const fileCheckMs = 30_000

func (m *Manager) checkFiles(ctx context.Context) {
	for _, d := range m.dirs {
		if d.offline() != nil {
			continue
		}
		if err := d.restoreMeta(); err != nil {
			m.log.Error("cannot restore meta.properties; it is retried", "directory", d.path, "error", err)
		}
	}
	for _, h := range m.logsIn(nil, nil) {
		if ctx.Err() != nil {
			return
		}
		if err := h.log.CheckFiles(); storage.IsTemporary(err) { // any other error has failed the log, which the prober reports
			m.log.Warn("could not check the segment files", "partition", h.tp.String(), "error", err)
		}
	}
}

func (m *Manager) expireProducers(ctx context.Context) {
	for _, h := range m.logsIn(nil, nil) {
		if ctx.Err() != nil {
			return
		}
		h.log.ExpireProducers()
	}
}
