package cleaner

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// A Preview says what a cleaning would do now with a run of records.
type Preview struct {
	Records []PreviewRecord `json:"records"`
	From    Offset          `json:"from"`
	Next    Offset          `json:"next"`
	// Partial means that only the start of the dirty section was read, so a cleaning may drop more.
	Partial bool `json:"partial"`
}

// A PreviewRecord is one record of a Preview.
type PreviewRecord struct {
	Offset Offset `json:"offset"`
	Key    []byte `json:"key"` // at most previewKeyBytes of it
	Drop   bool   `json:"drop"`
	// Reason is latest, tombstone, marker or uncleanable; with Drop, superseded, expired, aborted or keyless.
	Reason       string `json:"reason"`
	SupersededBy Offset `json:"supersededBy,omitempty"`
	Horizon      int64  `json:"deleteHorizon,omitempty"` // of a tombstone, in ms
}

const (
	previewReadBytes = 256 << 20 // of each pass
	previewMapBytes  = 16 << 20
	previewKeyBytes  = 64
)

var errPreviewLimit = errors.New("the preview has read its limit")

// PreviewOf decides about count records from an offset on, with the offset map and the rules of a cleaning. It writes nothing.
func PreviewOf(ctx context.Context, l *storage.Log, r *Report, from, highWatermark Offset, count int) (*Preview, error) {
	return newPreviewRound(ctx, l, time.Now().UnixMilli()).preview(l, r.FirstDirty, r.Limit, from, highWatermark, count)
}

func newPreviewRound(ctx context.Context, l *storage.Log, now int64) *cleanRound {
	read := 0
	return &cleanRound{
		ctx: ctx, l: l, cfg: new(l.Config()), now: now, segs: l.LogSegments(),
		memory:     previewMapBytes,
		purgeLimit: sync.OnceValue(l.ReplicatedOffset),
		pace: func(ctx context.Context, n int) error {
			if read += n; read > previewReadBytes {
				return errPreviewLimit
			}
			return ctx.Err()
		},
	}
}

func (c *cleanRound) preview(l *storage.Log, first, limit, from, end Offset, count int) (*Preview, error) {
	err := c.fillMap(first, max(first, limit))
	if err != nil && !errors.Is(err, errPreviewLimit) {
		return nil, err
	}
	v := &Preview{Records: []PreviewRecord{}, From: from, Next: end, Partial: err != nil || c.stats.MapFull}
	pass, classify, read := &copyPass{cleanRound: c, end: c.m.latest + 1}, c.classifyDirty(from, end), 0
	for e, err := range storage.Entries(l, from, end) {
		var batch treatment
		if err == nil {
			_, err = classify(e, &batch)
		}
		if err != nil {
			return nil, err
		}
		read += len(e)
		err = c.buffers.workers[0].eachKey(&c.m, e, decompressedBatchMax, func(key []byte, k hashedKey) bool {
			if len(v.Records) == count || read > previewReadBytes {
				v.Next = k.offset
			} else if k.offset >= from {
				r := pass.previewRecord(e, batch.skip, k)
				r.Key = bytes.Clone(key[:min(len(key), previewKeyBytes)])
				v.Records = append(v.Records, r)
			}
			return v.Next == end
		})
		if err = errors.Join(err, c.ctx.Err()); err != nil || v.Next != end {
			return v, err
		}
	}
	return v, nil
}

func (p *copyPass) previewRecord(e record.Entry, aborted bool, k hashedKey) PreviewRecord {
	isBatch := e.Magic() == 2
	r := PreviewRecord{Offset: k.offset, Reason: "latest", Drop: !p.retains(&k, !isBatch || !p.expired(e.Batch()))}
	switch {
	case isBatch && e.Batch().IsControl():
		r.Reason, r.Drop = "marker", false
	case k.offset >= p.end:
		r.Reason = "uncleanable"
	case aborted:
		r.Reason, r.Drop = "aborted", true
	case k.kind == withoutKey:
		r.Reason = "keyless"
	case p.m.get(&k) > k.offset:
		r.Reason, r.SupersededBy = "superseded", p.m.get(&k)
	case k.kind == tombstone:
		r.Reason, r.Horizon = "tombstone", p.horizon()
		if isBatch && e.Batch().HasDeleteHorizon() {
			r.Horizon = e.Batch().BaseTimestamp()
		}
		if r.Drop {
			r.Reason = "expired"
		}
	}
	return r
}
