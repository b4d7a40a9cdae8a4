package tiered

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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

// A tier uploads, reads and deletes the objects of remote segments. The Manager decides when those operations run.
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

	sentBytes, copiedBytes, fetchedBytes, deletedSegments, failures atomic.Int64

	// failedMu guards failed.
	failedMu lock.Mutex
	failed   []failedUpload
}

func newTier(
	ctx context.Context, store objectstore.Store, settings func() config.Layers,
	onFailure func(namedPartition, error), permit func(deleting bool) error,
) *tier {
	limiter := func(key string) *ratelimit.Limiter {
		return ratelimit.New(func() int64 { return settings().Of(key).Int64() })
	}
	capacity := cacheBytes(settings().Of(cacheBytesKey).Int64())
	return &tier{
		ctx: ctx, store: store, onFailure: onFailure, permit: permit, confirming: make(chan struct{}, confirmingMax),
		copyQuota:  limiter("remote.log.manager.copy.max.bytes.per.second"),
		fetchQuota: limiter("remote.log.manager.fetch.max.bytes.per.second"),
		blocks:     newCache[blockKey, []byte](blockCacheBytesMin, capacity, time.Second),
		manifests:  newCache[[16]byte, *manifest](manifestCacheBytes, max(manifestCacheBytes, capacity/8), aheadLifetime),
		spans:      newCache[spanKey, []byte](spanCacheBytes, spanCacheBytes, 0),
	}
}

// reportFailure counts and logs an error. It does nothing for nil, or while the node is stopping.
func (t *tier) reportFailure(p namedPartition, err error) {
	if err != nil && t.ctx.Err() == nil {
		t.failures.Add(1)
		t.onFailure(p, err)
	}
}

// A leadership is a partition that this broker leads, in one leader epoch.
type leadership struct {
	namedPartition
	log           *storage.Log
	epoch         storage.Epoch
	highWatermark func() storage.Offset
	tieredAt      metadata.Offset // for the locators of its uploads
	publish       func() error    // tells the log of its remote segments
	leads         func() bool     // whether the partition is still tiered, and this broker still leads it, in any epoch
}

// leftoversMax is the number of a partition's failed uploads that may wait for their deletion before uploads are paused.
const leftoversMax = 3

// deleteAndUpload deletes a partition's expired and unfinished segments, and uploads the next segment if one is due.
func (t *tier) deleteAndUpload(c *catalog, l leadership) (uploaded bool, _ error) {
	t.reportFailure(l.namedPartition, remotelog.Of(l.log).ExpireRecords()) // a failure does not stop uploads; the next call retries
	t.reportFailure(l.namedPartition, l.log.CommitLimits(t.ctx))
	deleteErr := t.deleteObsolete(c, l)
	if errors.Is(deleteErr, errClaimPending) {
		deleteErr = nil
	}
	if isForeign(deleteErr) {
		return false, deleteErr
	}
	isLeftover := func(s segment) bool { return s.isUnfinished() && s.firstDeleted.IsZero() }
	if deleteErr != nil && len(c.segments(l.namedPartition, isLeftover)) >= leftoversMax {
		return false, fmt.Errorf("uploads are paused while the store fails, and resume by themselves: %w", deleteErr)
	}
	u, uploadErr := remotelog.Of(l.log).NextUpload(l.highWatermark)
	if u != nil {
		defer u.Release()
		uploadErr = t.upload(c, l, u)
	}
	return u != nil && uploadErr == nil, errors.Join(uploadErr, deleteErr)
}

// deleteObsolete deletes the segments that are unfinished, or precede the start of the log. It stops at the first error. keeps I4
func (t *tier) deleteObsolete(c *catalog, l leadership) error {
	start := l.log.StartOffset()
	// Only local batches can confirm an epoch. And while they are the whole log, no remote segment is the last copy of a record.
	firstEpoch := storage.Epoch(-1)
	if start >= l.log.FirstBaseOffset() && l.log.Whole() {
		if err := l.log.CheckEpochs(); err != nil {
			return err
		}
		firstEpoch = l.log.Epochs().At(start)
	}
	obsolete := func(s segment) bool {
		lastEpoch := s.lastEpoch()
		if lastEpoch > l.epoch { // this leader was replaced, so its log start offset proves nothing
			return false
		}
		// An unclean election can leave higher offsets to a segment that was written before the first record of the log.
		return !s.isFinished() || s.End <= start || (lastEpoch >= 0 && lastEpoch < firstEpoch)
	}
	for _, s := range c.segments(l.namedPartition, obsolete) {
		if err := t.remove(c, l.namedPartition, s, s.Locator); err != nil {
			return err
		}
	}
	return nil
}

// upload copies one segment to the store, unless it is outdated. After an error, deleteObsolete removes its objects. keeps I2, I3
func (t *tier) upload(c *catalog, l leadership, u *remotelog.Upload) (err error) {
	if err := t.permit(false); err != nil {
		return err
	}
	if err := t.copyQuota.Wait(t.ctx, int(u.Bytes)); err != nil {
		return err
	}
	manifest, crc, err := buildManifest(t.ctx, u)
	if err != nil {
		return err
	}
	s := &u.Segment
	s.ID = kmeta.RandomUUID()
	s.Locator = locator{digestOf(manifest), l.tieredAt}.encode()
	if err := c.appendEvent(t.ctx, event{segmentRecord, l.namedPartition, *s, copyStarted}); err != nil {
		return err
	}
	// An erase request may have arrived while the upload waited. The check comes after the record above,
	// because only from then on does a scan for erased records see the upload.
	if u.Outdated() {
		return t.remove(c, l.namedPartition, segment{Segment: s, state: copyStarted}, nil)
	}
	defer func() {
		if err != nil {
			failed := remotelog.Segment{ID: s.ID, Base: s.Base}
			t.addFailedUploads(failedUpload{catalog: c, partition: l.namedPartition, segment: failed, failedAt: time.Now()})
		}
	}()
	ctx, stop := l.whileLeading(t.ctx)
	defer stop()
	var puts errgroup.Group
	puts.Go(func() error { return t.store.Put(ctx, l.key(s, logSuffix), counted(u.Content, &t.sentBytes), crc) })
	puts.Go(func() error { return objectstore.PutBytes(ctx, t.store, l.key(s, manifestSuffix), manifest) })
	if len(u.ProducerSnapshot) > 0 {
		puts.Go(func() error {
			return objectstore.PutBytes(ctx, t.store, l.key(s, snapshotSuffix), u.ProducerSnapshot)
		})
	}
	if err := puts.Wait(); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	switch state, err := c.update(t.ctx, l.namedPartition, s.ID, copyFinished, s.Locator); {
	case err != nil:
		return err
	case state != copyFinished: // another broker has abandoned the upload, and may have deleted the objects before they arrived
		return t.deleteObjects(l.namedPartition, s)
	}
	t.copiedBytes.Add(s.Bytes)
	return nil
}

const confirmingMax = 16

// confirmCopies checks that the copies of a replica's local segments are in this broker's store.
// Local retention deletes a segment only after that.
func (t *tier) confirmCopies(c *catalog, p namedPartition, log *storage.Log) error {
	return remotelog.Of(log).ConfirmCopies(func(s *remotelog.Segment) error {
		err := t.findCopy(p, s)
		if err == nil {
			return nil
		}
		expiredMeanwhile := c.refresh(t.ctx) == nil && c.state(p, s.ID) != copyFinished && s.End <= log.StartOffset()
		if expiredMeanwhile {
			return nil
		}
		// %v drops a DamagedError: the records are still on disk, so nothing is lost.
		return fmt.Errorf("cannot find the copy of offsets %d to %d in this broker's store: %v", s.Base, s.End-1, err)
	})
}

// findCopy checks that a segment and its manifest exist in the store, by reading the last byte of each.
func (t *tier) findCopy(p namedPartition, s *remotelog.Segment) (err error) {
	t.confirming <- struct{}{}
	defer func() { <-t.confirming }()
	if s.Bytes > 0 {
		err = t.store.Read(t.ctx, p.key(s, logSuffix), s.Bytes-1, []byte{0})
	}
	if err != nil {
		return err
	}
	l, _ := locatorOf(s)
	return t.store.Read(t.ctx, p.key(s, manifestSuffix), int64(l.manifest.Bytes)-1, []byte{0})
}

// remove records the deletion of a segment with the given custom metadata, and deletes its objects. It deletes nothing if the catalog
// ignores that record: when an unfinished segment has finished meanwhile, or this broker is a fenced sweeper.
// The deletion of an unfinished upload is finished by a later call. keeps I2, I8, I11
func (t *tier) remove(c *catalog, p namedPartition, s segment, custom []byte) error {
	if s.awaitsLateObjects() {
		return nil
	}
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
	if s.isUnfinished() && s.firstDeleted.IsZero() {
		c.setFirstDeleted(p, s.ID)
		return nil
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

// removeUntiered deletes the segments of topics that were deleted or are no longer tiered. keeps I4
func (t *tier) removeUntiered(c *catalog, image func() *metadata.Image) error {
	for _, p := range c.untiered(image()) {
		for _, s := range c.segments(p, func(segment) bool { return true }) {
			// The topic may be missing from an image that is older than the upload, or that was recovered from an older copy.
			l, _ := locatorOf(s.Segment)
			img := image()
			provenUntiered := img.Offset() >= l.tieredAt && !img.Tiered(p.topicID) && !img.Recovery().Lost(l.tieredAt)
			if !provenUntiered {
				continue
			}
			err := t.remove(c, p, s, untieredAt(img.Offset()))
			if errors.Is(err, errClaimPending) {
				return nil
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
