package deadletter

import (
	"strconv"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/storage"
)

// recordOverhead is the most that a record's lengths, attributes and deltas take; headerOverhead is the same for a header.
const recordOverhead, headerOverhead = 36, 6

// A letter is the dead letter of one offset. Its record has the source's offset.
type letter struct {
	record.Record
	noCopy *Refusal // why it lacks the key and value that the group asks for
}

func newLetter(group string, source storage.TopicPartition, of sharepartition.Letters, offset int64) letter {
	cause := "Offset delivery count exceeded the threshold."
	if of.Rejected {
		cause = "Offset rejected by client."
	}
	return letter{Record: record.Record{Offset: record.Offset(offset), Headers: []record.Header{
		{Key: topicHeader, Value: []byte(source.Topic)},
		{Key: partitionHeader, Value: strconv.AppendInt(nil, int64(source.Partition), 10)},
		{Key: offsetHeader, Value: strconv.AppendInt(nil, offset, 10)},
		{Key: groupHeader, Value: []byte(group)},
		{Key: "__dlq.errors.delivery.count", Value: strconv.AppendInt(nil, int64(of.DeliveryCount), 10)},
		{Key: "__dlq.errors.message", Value: []byte(cause)},
	}}}
}

// size is an upper bound of what the letter takes in a batch.
func (l *letter) size() int {
	n := recordOverhead + len(l.Key) + len(l.Value)
	for _, h := range l.Headers {
		n += headerOverhead + len(h.Key) + len(h.Value)
	}
	return n
}
