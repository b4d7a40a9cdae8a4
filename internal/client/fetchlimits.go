package client

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/record"
)

const (
	// fragmentsTolerated is how often in a row a partition may get a fragment only because others have filled the response.
	fragmentsTolerated = 2
	// raisedLimitMin keeps a tiny limit from needing many steps.
	raisedLimitMin = 1 << 20
	// raisedLimitMax keeps a response within what a consumer reads. It is above any batch that a broker accepts by default.
	raisedLimitMax = 256 << 20
)

// isFragment reports whether franz-go got only the beginning of a partition's next batch. It has no error value for that.
func isFragment(err error) bool {
	return err != nil && strings.Contains(err.Error(), "the response has only a part of the batch")
}

// fetchLimits are the size limits of a consumer's next fetch. They grow while a batch does not fit them.
//
// A node of 0.7.0 or older sends a fragment of such a batch, again and again while other partitions are busy.
// Other brokers send nothing instead, and later the whole batch.
type fetchLimits struct {
	mu                  lock.Mutex
	response, partition int32                  // as the consumer wants them
	fragments           map[TopicPartition]int // how many in a row; a partition is removed when it gets records
	trying              int32                  // the limit that the partition with most fragments tries next, or 0
	needed              int32                  // the largest batch that has arrived by such a try
}

// resize sets the wanted limit of the response, and returns the limits to use.
func (l *fetchLimits) resize(wanted int32) (response, partition int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.response = wanted
	return l.current()
}

func (l *fetchLimits) current() (response, partition int32) {
	raised := max(l.trying, l.needed)
	return max(l.response, 2*raised), max(l.partition, raised)
}

// noteBatch takes the size of the records of a whole batch.
func (l *fetchLimits) noteBatch(recordBytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.trying > 0 {
		l.needed = max(l.needed, int32(min(record.HeaderSize+recordBytes, raisedLimitMax)))
	}
}

// notePoll counts the fragments of a poll, and returns the limits to use. It removes their errors, except where the largest
// limit has not helped, which means that the batch is damaged.
func (l *fetchLimits) notePoll(fetches kgo.Fetches) (response, partition int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for topic, p := range polledPartitions(fetches) {
		key := TopicPartition{Topic: topic, Partition: p.Partition}
		if len(p.Records) > 0 {
			delete(l.fragments, key)
		} else if isFragment(p.Err) {
			if l.limitAfter(l.fragments[key]) < raisedLimitMax {
				p.Err = nil
			}
			l.fragments[key]++
		}
	}
	l.trying = 0
	for _, count := range l.fragments {
		l.trying = max(l.trying, l.limitAfter(count))
	}
	return l.current()
}

// limitAfter returns the limit to try after so many fragments in a row.
func (l *fetchLimits) limitAfter(fragments int) int32 {
	if fragments <= fragmentsTolerated {
		return 0
	}
	const doublingsMax = 16
	return int32(min(int64(max(l.partition, l.needed, raisedLimitMin))<<min(fragments-fragmentsTolerated, doublingsMax), raisedLimitMax))
}
