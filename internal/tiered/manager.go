package tiered

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/singleflight"
	"golang.org/x/time/rate"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/tiered/remotelog"
	"github.com/quire-log/quire/internal/wire/peer"
)

// Options are the parts of a broker that tiered storage uses.
type Options struct {
	NodeID       int32
	ClusterID    string
	Store        objectstore.Store
	Image        *watch.Value[*metadata.Image] // which Replicas has applied
	Config       func(*metadata.Image) config.Layers
	Replicas     *replica.Manager
	Brokers      *peer.Brokers
	CreateTopics func(context.Context, *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse
	Log          *slog.Logger
}

// A Manager keeps the tiered logs of a broker informed, and uploads and deletes for those that it leads.
type Manager struct {
	*tier
	o        Options
	owner    *ownership
	interval time.Duration
	tasks    map[any]*task // by *storage.Log, by metadataPartition, or by *tier for the failed uploads; belongs to Run
	running  sync.WaitGroup
	warnings rate.Sometimes

	probe    singleflight.Group // guards the next two
	probedAt time.Time
	probeErr error

	mu       lock.Mutex
	catalogs map[metadataPartition]*catalog
	copiers  chan struct{}
	// eraseFailures has the last error of each partition whose remote segments could not be erased from.
	eraseFailures map[namedPartition]error
}

// A task is recurring work, of which one run at a time is under way.
type task struct {
	running atomic.Bool // the run owns the other fields
	erasure eraseProgress
	version string
	due     time.Time
	backoff timing.Backoff
}

// NewManager returns a Manager whose work ends with ctx.
func NewManager(ctx context.Context, o Options) *Manager {
	settings := func() config.Layers { return o.Config(o.Image.Load()) }
	m := &Manager{
		o: o, catalogs: map[metadataPartition]*catalog{}, eraseFailures: map[namedPartition]error{},
		warnings: rate.Sometimes{Interval: 10 * time.Second},
		interval: time.Duration(min(settings().Of("remote.log.manager.task.interval.ms").Int64(), math.MaxInt32)) * time.Millisecond,
	}
	m.owner = &ownership{
		ctx: ctx, store: o.Store, clusterID: o.ClusterID, broker: o.NodeID, poll: min(m.interval, ownerPollMax), image: o.Image.Load,
		catalog: func(topicID kmeta.UUID) *catalog { return m.catalog(metadataPartition{&m.o, topicID, 0}) },
		adopt:   func() string { return settings().Of(AdoptKey).Text },
		hasSegments: func() bool {
			return slices.ContainsFunc(o.Replicas.Partitions(), func(p *replica.Partition) bool {
				log := p.Log()
				return log != nil && remotelog.Of(log).Oldest() != nil
			})
		},
	}
	m.tier = newTier(ctx, o.Store, settings, m.report, m.owner.permit)
	return m
}

// keepOwnership runs until the Manager's context ends.
func (m *Manager) keepOwnership() {
	warnings := rate.Sometimes{Interval: time.Minute}
	for {
		img, err := m.o.Image.Await(m.ctx, func(img *metadata.Image) bool { return img.Broker(m.o.NodeID).Active() })
		if err != nil {
			return
		}
		if err := m.owner.keep(); isForeign(err) {
			warnings.Do(func() { m.o.Log.Error("remote storage is refused", "error", err) })
		} else if img.Topic(MetadataTopic) != nil {
			_ = m.note(namedPartition{}, err) // which logs it; the next round tries again
		}
		if !timing.Sleep(m.ctx, m.owner.poll) || m.ctx.Err() != nil {
			return
		}
	}
}

func (m *Manager) report(id namedPartition, err error) {
	if p := m.o.Replicas.PartitionByID(id.topicID, id.Partition); p != nil && p.Log() != nil {
		remotelog.Of(p.Log()).NoteFailure(err, objectstore.Damaged(err))
	}
	m.warnings.Do(func() {
		m.o.Log.Warn("a tiered storage operation failed and is retried", "partition", id.String(), "error", err)
	})
}

// Stats are totals since the start.
type Stats struct{ CopiedBytes, FetchedBytes, DeletedSegments, Failures int64 }

// Stats returns the totals.
func (m *Manager) Stats() Stats {
	return Stats{m.copiedBytes.Load(), m.fetchedBytes.Load(), m.deletedSegments.Load(), m.failures.Load()}
}

// Probe tests the store with this broker's settings and credentials. A result stands for some seconds.
func (m *Manager) Probe(ctx context.Context) error {
	result := m.probe.DoChan("", func() (any, error) {
		if time.Since(m.probedAt) > probeInterval {
			if m.probeErr = objectstore.Probe(m.ctx, m.store, fmt.Sprint("broker-", m.o.NodeID)); m.probeErr == nil {
				m.probeErr = cmp.Or(m.owner.permit(false), m.probeSegment())
			}
			m.probedAt = time.Now()
		}
		return nil, m.probeErr
	})
	select {
	case r := <-result:
		return r.Err
	case <-ctx.Done():
		return errors.New("the store did not answer in time")
	}
}

const probeInterval = 10 * time.Second

// probeSegment reads one recorded segment's manifest, to tell the right store from an empty one.
func (m *Manager) probeSegment() error {
	for _, p := range m.o.Replicas.Partitions() {
		if log := p.Log(); log != nil && p.CheckLeader(-1) == nil {
			if s := remotelog.Of(log).Oldest(); s != nil {
				if _, err := readManifest(m.ctx, m.store, namedPartition{p.TopicPartition(), p.TopicID()},
					s); s == remotelog.Of(log).Oldest() {
					return unreadable(s, err)
				}
			}
		}
	}
	return nil
}

// probeAtStart warns of a store that does not work. A stop gives it a moment to remove its object.
func (m *Manager) probeAtStart() {
	ctx, cancel := context.WithCancel(context.WithoutCancel(m.ctx))
	defer cancel()
	defer context.AfterFunc(m.ctx, func() { time.AfterFunc(time.Second, cancel) })()
	if err := objectstore.Probe(ctx, m.store, fmt.Sprint("start-", m.o.NodeID)); err != nil && ctx.Err() == nil {
		m.o.Log.Warn("the test of remote storage failed; tiered topics keep their segments on disk until it works", "error", err)
	}
}

// Run starts the tasks that are due, until the Manager's context ends.
func (m *Manager) Run() {
	defer m.store.Close()
	defer m.running.Wait()
	m.running.Go(m.probeAtStart)
	m.running.Go(m.keepOwnership)
	for {
		img, changed := m.o.Image.Watch()
		if img.Broker(m.o.NodeID).Active() {
			m.startTasks(img)
		}
		m.blocks.dropIdle()
		m.spans.dropIdle()
		m.manifests.dropIdle()
		if !timing.SleepOrWake(m.ctx, min(m.interval, time.Second), changed) || m.ctx.Err() != nil {
			return
		}
	}
}

func (m *Manager) startTasks(img *metadata.Image) {
	before := m.tasks
	m.tasks = map[any]*task{}
	// A task is due at once when its version changes.
	start := func(key any, id namedPartition, version string, run func(*task) error) {
		t := cmp.Or(before[key], &task{})
		if m.tasks[key] = t; t.running.Load() || time.Now().Before(t.due) && t.version == version {
			return
		}
		t.version = version
		t.running.Store(true)
		m.running.Go(func() {
			defer t.running.Store(false)
			if t.backoff.Max = m.interval; m.note(id, run(t)) != nil {
				t.due = time.Now().Add(t.backoff.Next())
			} else {
				t.due, t.backoff = time.Now().Add(m.interval), timing.Backoff{}
			}
		})
	}
	start(m.tier, namedPartition{}, "", func(*task) error {
		_ = m.checkFailedUploads() // which has reported the error for its partition
		return nil
	})
	for _, p := range m.o.Replicas.Partitions() {
		id, log := namedPartition{p.TopicPartition(), p.TopicID()}, p.Log()
		if log != nil && log.Err() == nil && log.Tiered() {
			version := erasedkeys.Of(log).Fingerprint()
			if _, epoch := p.Leader(); version != "" { // a new leader continues an erasure without a pause
				version += fmt.Sprint(" ", epoch)
			}
			start(log, id, version, func(t *task) error { return m.maintain(p, id, log, &t.erasure) })
		} else if t := img.Topic(MetadataTopic); t != nil && t.ID == id.topicID && int(id.Partition) < len(t.Partitions) && p.CheckLeader(-1) == nil {
			j := metadataPartition{&m.o, id.topicID, id.Partition}
			start(j, id, "", func(*task) error { return m.sweep(m.catalog(j)) })
		}
	}
}

// maintain updates a log's remote segments and, as its leader, uploads and erases until it has caught up.
func (m *Manager) maintain(p *replica.Partition, id namedPartition, log *storage.Log, erased *eraseProgress) error {
	c, err := m.refreshed(m.ctx, id)
	if err != nil {
		return err
	}
	unfenced := c.fence(m.ctx, m.o.Image.Load(), id) // which does not keep remote segments from being read
	publish := func() error { return remotelog.Of(log).SetSegments(c.finished(id, reader{m.tier, id}, m.o.Image.Load)) }
	var unerased error
	for more := true; ; {
		missing := publish()                       // which does not keep newer segments from being uploaded
		unconfirmed := m.confirmCopies(c, id, log) // nor does this
		img := m.o.Image.Load()
		_, epoch := p.Leader()
		if p.Gone() {
			return nil
		}
		if !more || p.CheckCurrentLeader(epoch) != nil || p.Log() != log || !img.Tiered(id.topicID) {
			return errors.Join(err, missing, unfenced, unconfirmed, unerased)
		}
		slots := m.copierSlots()
		slots <- struct{}{} // for one segment, so that partitions take turns
		if more = false; p.CheckLeader(epoch) == nil && m.ctx.Err() == nil {
			l, erasing := leadership{id, log, epoch, p.HighWatermark, img.Offset(), publish}, false
			if more, err = m.lead(c, l); unerased == nil {
				erasing, unerased = m.erase(c, l, erased)
			}
			more = more || erasing
			if erasedkeys.Of(log) != nil {
				m.noteErasure(id, cmp.Or(unerased, err))
			}
		}
		<-slots
	}
}

// copierSlots bounds the uploads. After a change of the bound, those that had begun to wait end under the old one.
func (m *Manager) copierSlots() chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := m.o.Config(m.o.Image.Load()).Of("remote.log.manager.copier.thread.pool.size").Int64(); n != int64(cap(m.copiers)) {
		m.copiers = make(chan struct{}, n)
	}
	return m.copiers
}

// Limits returns the number of concurrent uploads and the quotas that are in effect.
func (m *Manager) Limits() (copiers int, copyRate, fetchRate int64) {
	return cap(m.copierSlots()), m.copyQuota.Rate(), m.fetchQuota.Rate()
}

// sweep is the work of the leader of a partition of MetadataTopic, since a deleted topic has no leader.
func (m *Manager) sweep(c *catalog) error {
	if err := c.refresh(m.ctx); err != nil {
		return err
	}
	return m.removeUntiered(c, m.o.Image.Load)
}

func (m *Manager) catalog(j metadataPartition) *catalog {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.catalogs[j] == nil {
		m.catalogs[j] = newCatalog(j, m.o.NodeID)
		warnings := rate.Sometimes{First: 10, Interval: time.Minute}
		m.catalogs[j].skipped = func(err error) {
			m.failures.Add(1)
			warnings.Do(func() { m.o.Log.Warn("invalid record in "+MetadataTopic, "partition", j.partition, "error", err) })
		}
	}
	return m.catalogs[j]
}

// refreshed returns the up-to-date catalog that holds a partition.
func (m *Manager) refreshed(ctx context.Context, id namedPartition) (*catalog, error) {
	t, err := m.metadataTopic(ctx)
	if err != nil {
		return nil, fmt.Errorf("creating %s: %w", MetadataTopic, err)
	}
	c := m.catalog(metadataPartition{&m.o, t.ID, id.metadataPartition(len(t.Partitions))})
	return c, c.refresh(ctx)
}

// metadataTopic creates the topic when it is first needed.
func (m *Manager) metadataTopic(ctx context.Context) (*metadata.Topic, error) {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	if img := m.o.Image.Load(); img.Topic(MetadataTopic) == nil {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Version, req.Topics = 7, []kmsg.CreateTopicsRequestTopic{TopicSpec(m.o.Config(img))}
		for _, t := range m.o.CreateTopics(ctx, req).Topics {
			if e := kerr.TypedErrorForCode(t.ErrorCode); e != nil && e != kerr.TopicAlreadyExists {
				return nil, errors.New(*cmp.Or(t.ErrorMessage, &e.Description))
			}
		}
	}
	img, err := m.o.Image.Await(ctx, func(img *metadata.Image) bool { return img.Topic(MetadataTopic) != nil })
	if err != nil {
		return nil, err
	}
	return img.Topic(MetadataTopic), nil
}
