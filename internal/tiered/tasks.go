package tiered

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// A task is recurring work. At most one run of it is under way.
type task struct {
	running atomic.Bool // while it is set, only the run may use the other fields
	erasure eraseProgress
	version string // when it changes, the task is due at once
	due     time.Time
	backoff timing.Backoff
}

// startTasks starts the tasks that are due: one for the failed uploads, one for each tiered log,
// and one for each partition of MetadataTopic that this broker leads. It drops all other tasks.
func (m *Manager) startTasks(img *metadata.Image) {
	before := m.tasks
	m.tasks = map[any]*task{}
	keep := func(key any) *task {
		m.tasks[key] = cmp.Or(before[key], &task{})
		return m.tasks[key]
	}
	m.startIfDue(keep(m.tier), namedPartition{}, "", func() error {
		m.reportFailure(m.checkFailedUploads())
		return nil // the task does not back off
	})
	for _, p := range m.o.Replicas.Partitions() {
		id := namedPartition{p.TopicPartition(), p.TopicID()}
		log := p.Log()
		switch {
		case log != nil && log.Err() == nil && log.Tiered():
			t := keep(log)
			m.startIfDue(t, id, erasureVersion(p, log), func() error { return m.maintain(p, id, log, &t.erasure) })
		case isMetadataPartition(img, id) && p.CheckLeader(-1) == nil:
			mp := metadataPartition{&m.o, id.topicID, id.Partition}
			m.startIfDue(keep(mp), id, "", func() error { return m.sweep(m.catalog(mp), p) })
		}
	}
}

func isMetadataPartition(img *metadata.Image, id namedPartition) bool {
	t := img.Topic(MetadataTopic)
	return t != nil && t.ID == id.topicID && int(id.Partition) < len(t.Partitions)
}

// erasureVersion returns the version of a log's task. It changes with the log's erase requests and, if there are any,
// with the leader epoch. So an erasure starts at once, and a new leader continues it at once.
func erasureVersion(p *replica.Partition, log *storage.Log) string {
	fingerprint := erasedkeys.Of(log).Fingerprint()
	if fingerprint == "" {
		return ""
	}
	_, epoch := p.Leader()
	return fingerprint + fmt.Sprint(" ", epoch)
}

// startIfDue starts a run of a task in the background. If the run fails, the error is reported for id, and the task backs off.
func (m *Manager) startIfDue(t *task, id namedPartition, version string, run func() error) {
	if t.running.Load() {
		return
	}
	if t.version == version && time.Now().Before(t.due) {
		return
	}
	t.version = version
	t.running.Store(true)
	m.running.Go(func() {
		defer t.running.Store(false)
		if err := run(); err != nil {
			m.reportFailure(id, err)
			t.backoff.Max = m.interval
			t.due = time.Now().Add(t.backoff.Next())
			return
		}
		t.due = time.Now().Add(m.interval)
		t.backoff = timing.Backoff{}
	})
}

// maintain tells a log about its remote segments. On the leader, it then deletes, uploads and erases until nothing is left to do.
func (m *Manager) maintain(p *replica.Partition, id namedPartition, log *storage.Log, erasure *eraseProgress) error {
	c, err := m.refreshedCatalog(m.ctx, id)
	if err != nil {
		return err
	}
	// The errors below are returned only at the end. A failure to fence must not keep remote segments from being read,
	// and a missing or unconfirmed segment must not keep newer ones from being uploaded.
	fenceErr := c.fence(m.ctx, m.o.Image.Load(), id)
	publish := func() error {
		err := remotelog.Of(log).SetSegments(c.finishedSegments(id, reader{m.tier, id}, m.o.Image.Load))
		return errors.Join(err, log.CommitLimits(m.ctx))
	}
	leads := func() bool { return p.CheckCurrentLeader(-1) == nil && m.o.Image.Load().Tiered(id.topicID) }
	var uploadErr, eraseErr error
	for more := true; ; {
		publishErr := publish()
		confirmErr := m.confirmCopies(c, id, log)
		img := m.o.Image.Load()
		_, epoch := p.Leader()
		if p.Gone() {
			return nil
		}
		continues := more && p.CheckCurrentLeader(epoch) == nil && p.Log() == log && img.Tiered(id.topicID)
		if !continues {
			return errors.Join(uploadErr, publishErr, fenceErr, confirmErr, eraseErr)
		}

		slots := m.copierSlots()
		slots <- struct{}{} // held for one segment only, so that partitions take turns
		var uploaded, erasing bool
		if p.CheckLeader(epoch) == nil && m.ctx.Err() == nil {
			l := leadership{id, log, epoch, p.HighWatermark, img.Offset(), publish, leads}
			uploaded, uploadErr = m.deleteAndUpload(c, l)
			if eraseErr == nil {
				erasing, eraseErr = m.erase(c, l, erasure)
			}
			if erasedkeys.Of(log) != nil {
				m.setEraseFailure(id, cmp.Or(eraseErr, uploadErr))
			}
		}
		<-slots
		more = uploaded || erasing
	}
}

// sweep deletes the segments of a catalog's topics that were deleted or are no longer tiered, and then its outdated records.
// The leader of the catalog's partition of MetadataTopic does that, since a deleted topic has no leader.
func (m *Manager) sweep(c *catalog, p *replica.Partition) error {
	if err := c.refresh(m.ctx); err != nil {
		return err
	}
	return errors.Join(m.removeUntiered(c, m.o.Image.Load), c.trim(m.ctx, leaderOf(p)))
}
