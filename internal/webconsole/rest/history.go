package rest

import (
	"context"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/metadata"
)

const (
	sampleInterval = 10 * time.Second
	samplesMax     = 30
)

// A trafficSample is the bytes that a broker had appended and sent at a time.
type trafficSample struct {
	At       int64 `json:"at"`
	BytesIn  int64 `json:"bytesIn"`
	BytesOut int64 `json:"bytesOut"`
}

// A trafficHistory has the samples of the last minutes, so that a chart does not start empty.
type trafficHistory struct {
	mu      lock.Mutex
	samples []trafficSample // the oldest first
}

func (h *trafficHistory) add(s trafficSample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.samples = append(h.samples[max(0, len(h.samples)+1-samplesMax):], s)
}

func (h *trafficHistory) list() []trafficSample {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.samples)
}

func (a *API) traffic(img *metadata.Image) trafficSample {
	s := trafficSample{At: time.Now().UnixMilli()}
	for t := range img.Topics() {
		in, out := a.node.Admin.Observer.Traffic(t)
		s.BytesIn += in
		s.BytesOut += out
	}
	return s
}

// KeepHistory samples this broker's traffic and the lag of its groups, until ctx ends.
func (a *API) KeepHistory(ctx context.Context) {
	for timing.Sleep(ctx, timing.UntilTick(a.node.ID, sampleInterval)) {
		a.history.add(a.traffic(a.node.Image()))
		a.lags.sample(a.node.Admin.Lag.GroupLags)
	}
}
