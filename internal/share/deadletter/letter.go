package deadletter

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/storage"
)

// recordOverhead is the most that a record's lengths, attributes and deltas take; headerOverhead is the same for a header.
const recordOverhead, headerOverhead = 36, 6

// A letter is the dead letter of one offset. Its record has the source's offset.
type letter struct {
	record.Record
	context []record.Header // the broker's headers, which come last in the record
	noCopy  *Refusal        // why it lacks the copy that the group asks for
}

func newLetter(group string, source storage.TopicPartition, of sharepartition.Letters, offset int64) letter {
	cause := "Offset delivery count exceeded the threshold."
	if of.Rejected {
		cause = "Offset rejected by client."
	}
	context := []record.Header{
		{Key: topicHeader, Value: []byte(source.Topic)},
		{Key: partitionHeader, Value: strconv.AppendInt(nil, int64(source.Partition), 10)},
		{Key: offsetHeader, Value: strconv.AppendInt(nil, offset, 10)},
		{Key: groupHeader, Value: []byte(group)},
		{Key: "__dlq.errors.delivery.count", Value: strconv.AppendInt(nil, int64(of.DeliveryCount), 10)},
		{Key: "__dlq.errors.message", Value: []byte(cause)},
	}
	return letter{Record: record.Record{Offset: record.Offset(offset), Headers: context}, context: context}
}

// copyFrom takes the key, value and headers of the original. If that was once a dead letter itself, the context of that time is left out.
func (l *letter) copyFrom(original *record.Record) {
	l.Key, l.Value = bytes.Clone(original.Key), bytes.Clone(original.Value)
	var headers []record.Header
	for _, h := range original.Headers {
		if !slices.ContainsFunc(l.context, func(own record.Header) bool { return own.Key == h.Key }) {
			headers = append(headers, record.Header{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
		}
	}
	l.Headers = slices.Concat(headers, l.context)
}

// hasCopy reports whether dropCopy would make the letter smaller.
func (l *letter) hasCopy() bool {
	return len(l.Key)+len(l.Value) > 0 || len(l.Headers) > len(l.context)
}

func (l *letter) dropCopy(why *Refusal) {
	l.Key, l.Value, l.Headers, l.noCopy = nil, nil, l.context, why
}

// size is an upper bound of what the letter takes in a batch.
func (l *letter) size() int {
	n := recordOverhead + len(l.Key) + len(l.Value)
	for _, h := range l.Headers {
		n += headerOverhead + len(h.Key) + len(h.Value)
	}
	return n
}
