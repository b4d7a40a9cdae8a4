package api

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/readings"
)

// outOfRangeMax limits the out-of-range partitions that one request reports, because finding a cause takes time.
const outOfRangeMax = 32

// observeFetch reports the bytes and the out-of-range offsets of a fetch.
func (h *Data) observeFetch(req *wire.Request, img *metadata.Image, s *fetchState) {
	client, outOfRange := req.Client(), 0
	if s.head.replica == debuggingReplica && fromNode(req) { // a node that compares its replica is no consumer
		client = nil
	}
	for i := range s.parts {
		switch p := &s.parts[i]; {
		case p.result.Data.Size > 0:
			t := s.head.topic(img, p.key)
			h.Observer.Fetched(t, p.result.Data.Size)
			client.Fetched(t.Name, p.result.Data.Size)
		case p.result.code == codeNone && (i == 0 || !p.sameTopic(&s.parts[i-1])): // a consumer at the end reads the topic too
			if t := s.head.topic(img, p.key); t != nil {
				client.Fetched(t.Name, 0)
			}
		case p.result.code == codeOffsetOutOfRange && outOfRange < outOfRangeMax:
			outOfRange++
			if r := h.partition(&s.head, p.key); r != nil {
				h.Observer.OffsetOutOfRange(groupClient(req), r, p.ask.offset)
			}
		}
	}
}

// noteReadings records where a consumer fetches. A throttled fetch gets no records. The idle partitions of a session are noted
// whenever it reviews them.
func (h *Data) noteReadings(ctx context.Context, req *wire.Request, img *metadata.Image, s *fetchState, throttle time.Duration) {
	if req.Conn == nil || s.head.replica != consumerReplica {
		return
	}
	conn := h.Observer.Readings().Conn(ctx, req.Conn.ID(), func() readings.Client {
		c := groupClient(req)
		return readings.Client{User: req.Conn.Identity().Name, ID: c.ID, Host: c.Host}
	})
	now := time.Now()
	for i := range s.parts {
		p := &s.parts[i]
		if t := s.head.topic(img, p.key); t != nil && !p.refused && p.result.code == codeNone {
			conn.Note(readings.Fetch{
				Partition: readings.Partition{Topic: t.ID, Number: p.key.partition},
				Offset:    p.ask.offset, Served: p.result.Data.Size > 0 && throttle == 0, Throttle: throttle,
			}, now)
		}
	}
}
