package tiered

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// A tier is the operations on the object store. The Manager decides when they run.
type tier struct {
	ctx                   context.Context
	store                 objectstore.Store
	copyQuota, fetchQuota *ratelimit.Limiter
	blocks                *cache[blockKey, []byte]
	spans                 *cache[spanKey, []byte]
	manifests             *cache[[16]byte, *manifest]
	onFailure             func(namedPartition, error)
	permit                func(deleting bool) error // see ownership.permit
	confirming            chan struct{}             // bounds the calls of findCopy

	copiedBytes, fetchedBytes, deletedSegments, failures atomic.Int64

	failedMu lock.Mutex
	failed   []failedUpload
}

func newTier(ctx context.Context, store objectstore.Store, settings func() config.Layers, onFailure func(namedPartition, error),
	permit func(deleting bool) error) *tier {
	limiter := func(key string) *ratelimit.Limiter {
		return ratelimit.New(func() int64 { return settings().Of(key).Int64() })
	}
	capacity := cacheBytes(settings().Of(cacheBytesKey).Int64())
	return &tier{
		ctx: ctx, store: store, onFailure: onFailure, permit: permit, confirming: make(chan struct{}, confirmingMax),
		copyQuota: limiter("remote.log.manager.copy.max.bytes.per.second"), fetchQuota: limiter("remote.log.manager.fetch.max.bytes.per.second"),
		blocks:    newCache[blockKey, []byte](blockCacheBytesMin, capacity, time.Second),
		manifests: newCache[[16]byte, *manifest](manifestCacheBytes, max(manifestCacheBytes, capacity/8), aheadLifetime),
		spans:     newCache[spanKey, []byte](spanCacheBytes, spanCacheBytes, 0),
	}
}

// note reports an error, unless the node is stopping, and returns it.
func (t *tier) note(p namedPartition, err error) error {
	if err != nil && t.ctx.Err() == nil {
		t.failures.Add(1)
		t.onFailure(p, err)
	}
	return err
}

// A leadership is a partition while this broker leads it.
type leadership struct {
	namedPartition
	log           *storage.Log
	epoch         storage.Epoch
	highWatermark func() storage.Offset
	seen          metadata.Offset // see locator
	publish       func() error    // tells the log of its remote segments
}

// leftoversMax is how many failed uploads of a partition may wait for their deletion before no more are tried.
const leftoversMax = 3

// lead deletes a partition's expired and unfinished segments, and uploads the next one if there is any.
func (t *tier) lead(c *catalog, l leadership) (uploaded bool, err error) {
	_ = t.note(l.namedPartition, remotelog.Of(l.log).ExpireRecords()) // which reports it; the next turn tries again
	start := l.log.StartOffset()
	firstEpoch := l.log.Epochs().At(start)
	for _, s := range c.segments(l.namedPartition, func(s segment) bool {
		// A segment of a later epoch shows that this leader was replaced, and that its log start offset may mean nothing.
		// One that ends before the log's first epoch has none of its records, even if an unclean election left it higher offsets.
		last := s.EpochAt(s.End - 1)
		return last <= l.epoch && (s.state != copyFinished || s.End <= start || 0 <= last && last < firstEpoch)
	}) {
		if err = t.remove(c, l.namedPartition, s, s.Locator); err != nil {
			break
		}
	}
	if errors.Is(err, errClaimPending) {
		err = nil
	} else if isForeign(err) {
		return false, err
	}
	if err != nil && len(c.segments(l.namedPartition,
		func(s segment) bool { return s.abandoned || s.state == copyStarted })) >= leftoversMax {
		return false, fmt.Errorf("uploads are paused while the store fails, and resume by themselves: %w", err)
	}
	u, uploadErr := remotelog.Of(l.log).NextUpload(l.highWatermark)
	if u != nil {
		defer u.Release()
		uploadErr = t.upload(c, l, u)
	}
	return u != nil && uploadErr == nil, errors.Join(uploadErr, err)
}

// upload copies one segment, unless it is outdated. After an error, the next call of lead removes what it left. keeps I2, I3
func (t *tier) upload(c *catalog, l leadership, u *remotelog.Upload) (err error) {
	if err := t.permit(false); err != nil {
		return err
	}
	if err := t.copyQuota.Wait(t.ctx, int(u.Bytes)); err != nil {
		return err
	}
	manifest, crc, err := describe(t.ctx, u)
	if err != nil {
		return err
	}
	s := &u.Segment
	s.ID, s.Locator = kmeta.RandomUUID(), locator{digestOf(manifest), l.seen}.encode()
	if err := c.record(t.ctx, event{segmentRecord, l.namedPartition, *s, copyStarted}); err != nil {
		return err
	}
	// Only from here on does a scan for erased records know of the upload, which may have waited long.
	if u.Outdated() {
		return t.remove(c, l.namedPartition, segment{Segment: s, state: copyStarted}, nil)
	}
	defer func() {
		if err != nil {
			t.addFailedUploads(failedUpload{c, l.namedPartition, remotelog.Segment{ID: s.ID, Base: s.Base}, time.Now(), time.Time{}})
		}
	}()
	var puts errgroup.Group
	puts.Go(func() error { return t.store.Put(t.ctx, l.key(s, logSuffix), u.Content, crc) })
	puts.Go(func() error { return objectstore.PutBytes(t.ctx, t.store, l.key(s, manifestSuffix), manifest) })
	if len(u.ProducerSnapshot) > 0 {
		puts.Go(func() error {
			return objectstore.PutBytes(t.ctx, t.store, l.key(s, snapshotSuffix), u.ProducerSnapshot)
		})
	}
	if err := puts.Wait(); err != nil {
		return err
	}
	switch state, err := c.update(t.ctx, l.namedPartition, s.ID, copyFinished, s.Locator); {
	case err != nil:
		return err
	case state != copyFinished: // another broker gave the upload up, perhaps before the objects arrived
		return t.deleteObjects(l.namedPartition, s)
	}
	t.copiedBytes.Add(s.Bytes)
	return nil
}

const confirmingMax = 16

// confirmCopies lets a replica give up the local segments whose copies are in this broker's store.
func (t *tier) confirmCopies(c *catalog, p namedPartition, log *storage.Log) error {
	return remotelog.Of(log).ConfirmCopies(func(s *remotelog.Segment) error {
		err := t.findCopy(p, s)
		if err == nil || c.refresh(t.ctx) == nil && c.state(p, s.ID) != copyFinished && s.End <= log.StartOffset() { // it has just expired
			return nil
		}
		// Not %w: the records are still on disk, so nothing is lost.
		return fmt.Errorf("cannot find the copy of offsets %d to %d in this broker's store: %v", s.Base, s.End-1, err)
	})
}

// findCopy reads the last byte of a segment and of its manifest.
func (t *tier) findCopy(p namedPartition, s *remotelog.Segment) (err error) {
	t.confirming <- struct{}{}
	defer func() { <-t.confirming }()
	if s.Bytes > 0 {
		err = t.store.Read(t.ctx, p.key(s, logSuffix), s.Bytes-1, []byte{0})
	}
	if l, _ := locatorOf(s); err == nil {
		err = t.store.Read(t.ctx, p.key(s, manifestSuffix), int64(l.manifest.Bytes)-1, []byte{0})
	}
	return err
}

// A failedUpload may write objects after their deletion: another broker gave it up while it ran, or the store completes a
// request that timed out. Only this broker can know that.
type failedUpload struct {
	catalog   *catalog
	partition namedPartition
	segment   remotelog.Segment // its ID and Base
	at        time.Time
	deleted   time.Time // when its objects were first deleted
}

// lateArrivalWait is the time between the two deletions of a failed upload's objects.
const lateArrivalWait = 5 * time.Minute

// failedUploadLifetime bounds the tries for a failed upload, since its partition of the remote metadata may have been deleted.
const failedUploadLifetime = 24 * time.Hour

func (t *tier) addFailedUploads(uploads ...failedUpload) {
	t.failedMu.Lock()
	defer t.failedMu.Unlock()
	t.failed = append(t.failed, uploads...)
}

// checkFailedUploads deletes the objects of those whose deletion has begun, and once more after lateArrivalWait.
// It reports the first error and stops, and tries that upload last the next time.
func (t *tier) checkFailedUploads() error {
	t.failedMu.Lock()
	uploads := t.failed
	t.failed = nil
	t.failedMu.Unlock()
	for i, u := range uploads {
		if time.Since(u.deleted) < lateArrivalWait {
			t.addFailedUploads(u)
			continue
		}
		err := u.catalog.refresh(t.ctx)
		switch state := u.catalog.state(u.partition, u.segment.ID); {
		case err != nil:
		case state == copyStarted && time.Since(u.at) < failedUploadLifetime:
			t.addFailedUploads(u)
		case state >= deleteStarted:
			if err = t.deleteObjects(u.partition, &u.segment); err == nil && u.deleted.IsZero() {
				u.deleted = time.Now()
				t.addFailedUploads(u)
			}
		}
		if err != nil {
			left := append(uploads[i+1:], u)
			t.addFailedUploads(slices.DeleteFunc(left, func(u failedUpload) bool { return time.Since(u.at) > failedUploadLifetime })...)
			return t.note(u.partition, fmt.Errorf("removing what a failed upload left: %w", err))
		}
	}
	return nil
}

// remove deletes a segment, unless it was seen as unfinished and has finished since, or the custom metadata spares it. keeps I2, I8
func (t *tier) remove(c *catalog, p namedPartition, s segment, custom []byte) error {
	if err := t.permit(true); err != nil {
		return err
	}
	if s.state < deleteStarted {
		if s.state == copyStarted {
			custom = []byte(onlyIfUnfinished)
		}
		if state, err := c.update(t.ctx, p, s.ID, deleteStarted, custom); err != nil || state != deleteStarted {
			return err
		}
	}
	if err := t.deleteObjects(p, s.Segment); err != nil {
		return err
	}
	t.deletedSegments.Add(1)
	_, err := c.update(t.ctx, p, s.ID, deleteFinished, nil)
	return err
}

func (t *tier) deleteObjects(p namedPartition, s *remotelog.Segment) error {
	for _, suffix := range []string{logSuffix, manifestSuffix, snapshotSuffix} {
		if err := t.store.Delete(t.ctx, p.key(s, suffix)); err != nil {
			return err
		}
	}
	return nil
}

// removeUntiered deletes the segments of topics that were deleted or have left tiering. keeps I4
func (t *tier) removeUntiered(c *catalog, image func() *metadata.Image) error {
	for _, p := range c.untiered(image()) {
		for _, s := range c.segments(p, func(segment) bool { return true }) {
			// An image older than the upload may not have the topic yet. Nor may one that was recovered from an older copy.
			l, _ := locatorOf(s.Segment)
			if img := image(); img.Offset() >= l.seen && !img.Tiered(p.topicID) && !img.Recovery().Lost(l.seen) {
				if err := t.remove(c, p, s, untieredAt(img.Offset())); errors.Is(err, errClaimPending) {
					return nil
				} else if err != nil {
					return err
				}
			}
		}
	}
	return nil
}
