package logdir

import (
	"context"
	"maps"

	"github.com/quire-log/quire/internal/kmeta"
)

// After a clean shutdown, LoadLogs can leave logs unread, so that a start does not take longer with their number. Such a
// deferred log is opened when it is created or deleted. Until then Log, Logs and Dirs leave it out. keeps M6

// A deferredLog is a log that LoadLogs has not opened.
type deferredLog struct {
	dir *dataDir
	id  kmeta.UUID // the one that the metadata had at the start
}

// Defer makes LoadLogs skip the cleanly closed logs for which topicID returns true. Such a log is a stray unless it turns
// out to have that id. Retention first calls openAll, which must create them all: only the caller keeps their configs current.
func (m *Manager) Defer(topicID func(TopicPartition) (kmeta.UUID, bool), openAll func(context.Context)) {
	m.mayDefer, m.retention.openDeferred = topicID, openAll
}

// Deferred reports whether the partition has a deferred log.
func (lt *logTable) Deferred(tp TopicPartition) bool { return lt.deferredIn(tp) != nil }

func (lt *logTable) deferredIn(tp TopicPartition) *dataDir {
	lt.mu.RLock()
	defer lt.mu.RUnlock()
	return lt.deferred[tp].dir
}

// deferLogs defers what it may of a directory's logs, and returns the others.
func (m *Manager) deferLogs(d *dataDir) []foundDir {
	if m.mayDefer == nil || m.previousEpoch < 0 || !d.clean {
		return d.found.live
	}
	var rest []foundDir
	deferred := make(map[TopicPartition]deferredLog, len(d.found.live))
	for _, f := range d.found.live {
		if id, ok := m.mayDefer(f.tp); ok && f.name == f.tp.String() {
			deferred[f.tp] = deferredLog{d, id}
		} else {
			rest = append(rest, f)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	d.partitions += len(deferred)
	maps.Copy(deferred, m.deferred)
	m.deferred = deferred
	return rest
}

// openDeferred opens a partition's log if it is deferred. The caller holds tp's stripe.
func (m *Manager) openDeferred(tp TopicPartition) {
	m.mu.RLock()
	l, closed := m.deferred[tp], m.closed
	m.mu.RUnlock()
	if l.dir == nil || closed {
		return
	}
	if err := l.dir.offline(); err != nil { // it comes back with its directory
		m.mu.Lock()
		m.failed[tp] = failedLog{dir: l.dir, name: tp.String(), err: err}
		l.dir.partitions++
		m.mu.Unlock()
	} else {
		m.loadAs(l.dir, foundDir{tp.String(), tp}, func(_ TopicPartition, id kmeta.UUID) bool { return id == l.id }, true, false)
	}
	m.dropDeferred(tp) // only now, so that the partition's checkpoint entries never look stale
	if h, failed, _ := m.lookup(tp); h == nil && failed.err == nil {
		l.dir.forget(tp) // a stray
	} else if h == nil {
		if err := l.dir.checkMounted(); err != nil {
			l.dir.fail(err)
		}
	}
}

func (lt *logTable) dropDeferred(tp TopicPartition) {
	lt.mu.Lock()
	defer lt.mu.Unlock()
	if l, ok := lt.deferred[tp]; ok {
		delete(lt.deferred, tp)
		l.dir.partitions--
	}
	if len(lt.deferred) == 0 {
		lt.deferred = nil // a map keeps its largest size
	}
}

func (lt *logTable) anyDeferred() bool {
	lt.mu.RLock()
	defer lt.mu.RUnlock()
	return len(lt.deferred) > 0
}
