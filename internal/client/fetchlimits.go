package client

import (
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/record"
)

const (
	// judgedResponses is how many full responses show whether the limits are too small.
	judgedResponses = 16
	// fullResponseMin keeps a response without records from counting as full under a tiny limit.
	fullResponseMin = 4 << 10
	// raisedLimitMax keeps a response within what a consumer reads. It is above any batch that a broker accepts by default.
	raisedLimitMax = 256 << 20
)

// fetchLimits are the size limits of a consumer's next fetch. They grow while a batch does not fit them.
//
// A node of 0.7.0 or older sends a fragment of such a batch, again and again while other partitions are busy. franz-go drops it
// silently, so it shows only as full responses with few whole batches. Other brokers cut a batch at most once.
type fetchLimits struct {
	grown atomic.Bool // since the consumer last renewed its fetch sessions

	mu                  lock.Mutex
	response, partition int32 // as the consumer wants them
	raised              int32 // the least partition limit; the response has twice that

	fullResponses    int
	received, usable int64 // bytes since the first of fullResponses
}

// resize sets the wanted limit of the response, and returns the limits to use.
func (l *fetchLimits) resize(wanted int32) (response, partition int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.response = wanted
	return l.current()
}

func (l *fetchLimits) current() (response, partition int32) {
	return max(l.response, 2*l.raised), max(l.partition, l.raised)
}

func (l *fetchLimits) noteResponse(bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	response, partition := l.current()
	limit := min(response, partition)
	if bytes < max(int(limit), fullResponseMin) {
		return
	}
	if l.fullResponses == judgedResponses {
		if l.usable < l.received/4 {
			l.raised = 2 * min(limit, raisedLimitMax/2)
			l.grown.Store(true)
		}
		l.fullResponses, l.received, l.usable = 0, 0, 0
	}
	l.fullResponses++
	l.received += int64(bytes)
}

func (l *fetchLimits) noteBatch(recordBytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fullResponses > 0 {
		l.usable += record.HeaderSize + int64(recordBytes)
	}
}
