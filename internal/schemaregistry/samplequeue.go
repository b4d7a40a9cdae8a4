package schemaregistry

import (
	"context"

	"github.com/quire-log/quire/internal/base/lock"
)

// The room for samples. A topic without others may have one larger sample, so that large records are checked too.
const (
	topicSampleBytesMax = 4 << 20
	sampleBytesMax      = 8 << 20
	sampleBytesMin      = 512 // for the sample itself
)

// A sampleQueue has the samples that wait for their check. The topics take turns.
type sampleQueue struct {
	filled chan struct{} // has a value if a sample was added since the last look

	mu      lock.Mutex
	waiting map[*checkedTopic][]*sample
	order   []*checkedTopic // the keys of waiting
	// The room that is granted, also to samples that are being filled or checked.
	topicBytes map[*checkedTopic]int64
	bytes      int64
	isClosed   bool
}

func newSampleQueue() *sampleQueue {
	return &sampleQueue{filled: make(chan struct{}, 1), waiting: map[*checkedTopic][]*sample{}, topicBytes: map[*checkedTopic]int64{}}
}

// grow grants a sample room for so many bytes in all, or reports that there is none. It never waits.
func (q *sampleQueue) grow(s *sample, bytes int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	bytes = max(bytes, sampleBytesMin)
	more := bytes - s.claim.Bytes()
	isFirst := q.topicBytes[s.topic] == s.claim.Bytes() && len(s.fields) < 2 // the first record of the only sample
	if !isFirst && q.topicBytes[s.topic]+more > topicSampleBytesMax {
		return false
	}
	// A small first sample always fits, so that busy topics do not keep a quiet one from being checked.
	isSmallFirst := isFirst && bytes <= clockBytes
	if (q.bytes >= sampleBytesMax && !isSmallFirst) || !s.claim.GrowAtOnce(bytes) {
		return false
	}
	q.topicBytes[s.topic] += more
	q.bytes += more
	return true
}

func (q *sampleQueue) free(s *sample) {
	if s.claim.Bytes() == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.bytes -= s.claim.Bytes()
	if q.topicBytes[s.topic] -= s.claim.Bytes(); q.topicBytes[s.topic] == 0 {
		delete(q.topicBytes, s.topic)
	}
	s.claim.Release()
}

// push reports whether the queue has taken the sample over.
func (q *sampleQueue) push(s *sample) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.isClosed {
		return false
	}
	if len(q.waiting[s.topic]) == 0 {
		q.order = append(q.order, s.topic)
	}
	q.waiting[s.topic] = append(q.waiting[s.topic], s)
	select {
	case q.filled <- struct{}{}:
	default:
	}
	return true
}

// pop returns the oldest sample of the topic whose turn it is, or nil.
func (q *sampleQueue) pop() *sample {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.order) == 0 {
		return nil
	}
	topic, samples := q.order[0], q.waiting[q.order[0]]
	s := samples[0]
	q.order[0], samples[0] = nil, nil
	q.order = q.order[1:]
	if len(samples) == 1 {
		delete(q.waiting, topic)
	} else {
		q.waiting[topic], q.order = samples[1:], append(q.order, topic)
	}
	return s
}

func (q *sampleQueue) close() {
	q.mu.Lock()
	q.isClosed = true
	q.mu.Unlock()
	for s := q.pop(); s != nil; s = q.pop() {
		s.empty()
	}
}

// await returns nil once ctx has ended.
func (q *sampleQueue) await(ctx context.Context) *sample {
	for ctx.Err() == nil {
		if s := q.pop(); s != nil {
			return s
		}
		select {
		case <-q.filled:
		case <-ctx.Done():
		}
	}
	return nil
}
