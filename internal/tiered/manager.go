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
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/singleflight"
	"golang.org/x/time/rate"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/tiered/remotelog"
	"github.com/quire-log/quire/internal/wire/peer"
)

// Options are the parts of a broker that tiered storage uses.
type Options struct {
	NodeID       int32
	ClusterID    string
	Store        objectstore.Store
	Image        *watch.Value[*metadata.Image] // the latest image that Replicas has applied
	CatchUp      func(context.Context) error   // waits until Image has all metadata that was committed before the call
	Config       func(*metadata.Image) config.Layers
	Replicas     *replica.Manager
	Brokers      *peer.Brokers
	CreateTopics func(context.Context, *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse
	Log          *slog.Logger
}

// A Manager tells each tiered log of a broker about its remote segments. For the partitions that the broker leads,
// it also uploads and deletes segments.
type Manager struct {
	*tier
	o        Options
	owner    *ownership
	interval time.Duration
	tasks    map[any]*task // only Run uses it; the key is a *storage.Log, a metadataPartition, or the *tier for the failed uploads
	running  sync.WaitGroup
	warnings rate.Sometimes

	probe    singleflight.Group // guards the two fields below
	probedAt time.Time
	probeErr error

	mu       lock.Mutex
	catalogs map[metadataPartition]*catalog
	copiers  chan struct{}
	// eraseFailures has the last error of each partition whose remote erasure has failed.
	eraseFailures map[namedPartition]error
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
		catchUp: o.CatchUp,
		hasSegments: func() bool {
			return slices.ContainsFunc(o.Replicas.Partitions(), func(p *replica.Partition) bool {
				log := p.Log()
				return log != nil && remotelog.Of(log).Oldest() != nil
			})
		},
	}
	m.tier = newTier(ctx, o.Store, settings, m.logFailure, m.owner.permit)
	return m
}

// keepOwnership maintains this cluster's claim on the store, until the Manager's context ends.
func (m *Manager) keepOwnership() {
	for {
		img, err := m.o.Image.Await(m.ctx, func(img *metadata.Image) bool { return img.Broker(m.o.NodeID).Active() })
		if err != nil {
			return
		}
		if err := m.owner.maintain(); isForeign(err) {
			guard.ForeignStore.LogSometimes(m.o.Log, slog.LevelError, "remote storage is refused", "error", err)
		} else if img.Topic(MetadataTopic) != nil {
			m.reportFailure(namedPartition{}, err)
		}
		if !timing.Sleep(m.ctx, m.owner.poll) || m.ctx.Err() != nil {
			return
		}
	}
}

// logFailure logs an error, and stores it in the status of the partition's log.
func (m *Manager) logFailure(id namedPartition, err error) {
	if p := m.o.Replicas.PartitionByID(id.topicID, id.Partition); p != nil && p.Log() != nil {
		remotelog.Of(p.Log()).NoteFailure(err, objectstore.Damaged(err))
	}
	m.warnings.Do(func() {
		m.o.Log.Warn("a tiered storage operation failed and is retried", "partition", id.String(), "error", err)
	})
}

// Stats are a Manager's totals since the node started.
type Stats struct{ CopiedBytes, FetchedBytes, DeletedSegments, Failures int64 }

// Stats returns the totals.
func (m *Manager) Stats() Stats {
	return Stats{m.copiedBytes.Load(), m.fetchedBytes.Load(), m.deletedSegments.Load(), m.failures.Load()}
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

// copierSlots returns the semaphore that bounds concurrent uploads. When the setting changes, it returns a new one.
// The uploads that already use or wait for the old one finish under the old bound.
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

// catalog returns the catalog of a partition of MetadataTopic. It may be out of date.
func (m *Manager) catalog(mp metadataPartition) *catalog {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.catalogs[mp] == nil {
		m.catalogs[mp] = newCatalog(mp, m.o.NodeID)
		m.catalogs[mp].skipped = func(err error) {
			m.failures.Add(1)
			guard.SkipRecord.WarnSometimes(m.o.Log, "invalid record in "+MetadataTopic, "partition", mp.partition, "error", err)
		}
	}
	return m.catalogs[mp]
}

// refreshedCatalog returns the up-to-date catalog that has the segments of a tiered partition.
func (m *Manager) refreshedCatalog(ctx context.Context, id namedPartition) (*catalog, error) {
	t, err := m.metadataTopic(ctx)
	if err != nil {
		return nil, fmt.Errorf("creating %s: %w", MetadataTopic, err)
	}
	c := m.catalog(metadataPartition{&m.o, t.ID, id.metadataPartition(len(t.Partitions))})
	return c, c.refresh(ctx)
}

// metadataTopic returns MetadataTopic, and creates it if it does not exist yet.
func (m *Manager) metadataTopic(ctx context.Context) (*metadata.Topic, error) {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	if img := m.o.Image.Load(); img.Topic(MetadataTopic) == nil {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Version = 7
		req.Topics = []kmsg.CreateTopicsRequestTopic{TopicSpec(m.o.Config(img))}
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
