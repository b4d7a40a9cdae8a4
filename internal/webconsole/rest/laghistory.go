package rest

import (
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/lock"
)

const (
	// sampledOffsetsMax bounds the committed offsets of a broker that keeps a history of lag.
	sampledOffsetsMax = 2000
	// samplingLasts is how long after a console's last request the lag is sampled. Sampling reads logs and asks other brokers,
	// which a cluster that nobody looks at should not pay for.
	samplingLasts = 15 * time.Minute
)

// A lagPoint is a group's total lag at a time.
type lagPoint struct {
	AgeMs   int64 `json:"ageMs"`
	Records int64 `json:"records"`
}

type groupTopic struct{ group, topic string }

// A lagSample has the lag by topic, because a caller may not be allowed to see all topics of a group.
type lagSample struct {
	at      time.Time
	records map[groupTopic]int64
}

// A lagHistory has the lag of this broker's groups in the last minutes.
type lagHistory struct {
	mu          lock.Mutex
	wantedUntil time.Time
	samples     []lagSample // the oldest first
}

// want starts or prolongs the sampling.
func (h *lagHistory) want() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wantedUntil = time.Now().Add(samplingLasts)
}

// expire drops the old samples, and reports whether new ones are wanted.
func (h *lagHistory) expire() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(h.samples) > 0 && time.Since(h.samples[0].at) >= samplesMax*sampleInterval {
		h.samples[0], h.samples = lagSample{}, h.samples[1:]
	}
	return time.Now().Before(h.wantedUntil)
}

// sample adds a measurement if one is wanted. It leaves out an incomplete one, which would look like a falling lag.
func (h *lagHistory) sample(measure func(limit int, only string) ([]admin.GroupLag, bool)) {
	if !h.expire() {
		return
	}
	lags, complete := measure(sampledOffsetsMax, "")
	if !complete {
		return
	}
	s := lagSample{at: time.Now(), records: map[groupTopic]int64{}}
	for _, l := range lags {
		s.records[groupTopic{group: l.Group, topic: l.Topic}] += l.Records
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.samples = append(h.samples, s)
}

// of returns a group's total lag on some topics, the oldest first.
func (h *lagHistory) of(group string, topics []string) (points []lagPoint) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.samples {
		point, measured := lagPoint{AgeMs: time.Since(s.at).Milliseconds()}, false
		for _, topic := range topics {
			records, ok := s.records[groupTopic{group: group, topic: topic}]
			point.Records += records
			measured = measured || ok
		}
		if measured {
			points = append(points, point)
		}
	}
	return points
}
