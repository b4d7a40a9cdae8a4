package api

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire"
)

// fetch reads the partitions, and waits while they have less than the minimum bytes. It returns the image of its last read, or
// nil if ctx ended.
func (h *Data) fetch(ctx context.Context, req *wire.Request, s *fetchState) *metadata.Image {
	head := &s.head
	head.request = req
	head.maxBytes = min(head.maxBytes, h.fetchMaxBytes)
	if !head.fromFollower() {
		head.maxBytes = min(head.maxBytes, h.fetchQuotaBytes(req))
	}
	head.minBytes = min(head.minBytes, head.maxBytes)
	head.reader = h.readerOf(head)
	img := h.Image()
	head.admit(img, s.parts)
	if enough := h.read(s, img, replica.WithRecords); enough || head.maxWaitMs <= 0 {
		return img
	}
	return h.awaitRecords(ctx, s)
}

// awaitRecords is the rest of fetch, after a first read that found too little. keeps I7
func (h *Data) awaitRecords(ctx context.Context, s *fetchState) *metadata.Image {
	head := &s.head
	waiter, timer := replica.NewWaiter(), time.NewTimer(head.request.Poll(time.Duration(head.maxWaitMs)*time.Millisecond))
	defer waiter.Stop()
	defer timer.Stop()
	h.watch(head, s.parts, waiter)
	var idleChanged chan struct{}
	if s.idlers != nil {
		idleChanged = s.idlers.idle.C
	}
	gathers := head.minBytes > 1 // otherwise any batch is enough, and there is nothing to measure
	for first := true; ; first = false {
		// Looking again finds the records that arrived between the first read and the start of the watch.
		img := h.Image()
		ended := s.idlers != nil && !h.takeChanged(s, img, waiter)
		worthReading := ended || !gathers || h.read(s, img, replica.PositionsOnly)
		if worthReading && (h.read(s, img, replica.WithRecords) || ended) {
			return img
		}
		if first {
			head.request.Waits()
		}
		select {
		case <-waiter.C:
		case <-idleChanged:
		case <-timer.C:
			if gathers || head.fromFollower() { // a move of the high watermark does not wake a follower
				h.read(s, img, replica.WithRecords)
			}
			return img
		case <-ctx.Done():
			return nil
		}
	}
}

func (h *Data) watch(head *fetchRequest, parts []fetchPart, waiter *replica.Waiter) {
	for i := range parts {
		if p := &parts[i]; !p.refused {
			if rp := h.partition(head, p.key); rp != nil {
				head.watch(rp, p, waiter)
			}
		}
	}
}

// hasBacklog reports whether the logs of the last read have enough for an answer. As in Kafka, each partition counts up to its own
// size limit, whether or not its batches fit the response, and a reader of an older segment does not wait. It is also enough
// if the response would have the minimum bytes, which a first batch above its limit can bring about.
func (s *fetchState) hasBacklog() bool {
	var available, sendable int64
	for i := range s.parts {
		p := &s.parts[i]
		if p.result.Log == nil {
			continue
		}
		if p.meter == nil {
			p.meter = new(storage.BacklogMeter)
		}
		backlog, err := p.meter.Measure(p.result.Log, replica.Offset(p.ask.offset), p.result.Limit)
		if err != nil { // the next read meets it too, and reports it
			return true
		}
		available += min(backlog.Bytes, int64(p.ask.maxBytes))
		if room := min(int64(p.ask.maxBytes), int64(s.head.maxBytes)-sendable); backlog.FirstBatch <= room {
			sendable += min(backlog.Bytes, room)
		} else if sendable == 0 {
			sendable = backlog.FirstBatch
		}
		if backlog.Older || max(available, sendable) >= int64(s.head.minBytes) {
			return true
		}
	}
	return false
}
