package deadletter

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/record"
)

const (
	topicHeader     = "__dlq.errors.topic"
	partitionHeader = "__dlq.errors.partition"
	offsetHeader    = "__dlq.errors.offset"
	groupHeader     = "__dlq.errors.group"
)

// An Origin is the record that a dead letter stands for, and the group that gave it up.
type Origin struct {
	Group, Topic string
	Partition    int32
	Offset       int64
}

// OriginOf reads the headers of a record. It returns false if that is no dead letter.
func OriginOf(r *record.Record) (Origin, bool) {
	values := map[string]string{}
	for _, h := range r.Headers {
		values[h.Key] = string(h.Value)
	}
	partition, badPartition := strconv.ParseUint(values[partitionHeader], 10, 31)
	offset, badOffset := strconv.ParseUint(values[offsetHeader], 10, 62)
	o := Origin{values[groupHeader], values[topicHeader], int32(partition), int64(offset)}
	return o, badPartition == nil && badOffset == nil && o.Topic != ""
}

// CopyIn returns the key, the value and the headers that a dead letter has of its record. They share no memory with r.
func CopyIn(r *record.Record) record.Record {
	own := record.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
	for _, h := range r.Headers {
		if !strings.HasPrefix(h.Key, "__dlq.") {
			own.Headers = append(own.Headers, record.Header{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
		}
	}
	return own
}
