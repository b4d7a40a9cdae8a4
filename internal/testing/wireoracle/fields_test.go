package wireoracle

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A field is a place in a response, such as Fetch.Topics.Partitions.HighWatermark of /topic/3.
type field struct{ path, of string }

// fields are the values of a response, without what each cluster chooses freely. keeps I3
type fields map[field]string

const noError = "NONE"

func (f field) isErrorCode() bool { return strings.HasSuffix(f.path, "ErrorCode") }

func (f field) child(name string) field { return field{f.path + "." + name, f.of} }

func (all fields) errors() (names []string) {
	for f, value := range all {
		if f.isErrorCode() && value != noError {
			names = append(names, value)
		}
	}
	return names
}

func (all fields) hasError(wanted ...*kerr.Error) bool {
	names := all.errors()
	return slices.ContainsFunc(wanted, func(e *kerr.Error) bool { return slices.Contains(names, e.Message) })
}

type flattener struct {
	*client
	firstTime int64
	out       fields
}

func (h *history) flatten(c *client, response kmsg.Response) fields {
	f := flattener{c, h.firstTime, fields{}}
	f.walk(field{path: kmsg.NameForKey(response.Key())}, reflect.ValueOf(response))
	return f.out
}

// set appends if the field has a value, so that neither a list nor a repeated partition hides anything.
func (f flattener) set(at field, value any) {
	f.out[at] = strings.TrimSpace(fmt.Sprint(f.out[at], " ", value))
}

func (f flattener) walk(at field, v reflect.Value) {
	switch value := v.Interface().(type) {
	case []byte:
		f.records(at, value)
		return
	case []int32: // a set of partitions
		f.set(at, slices.Sorted(slices.Values(value)))
		return
	case []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord:
		for _, r := range value {
			f.set(at, fmt.Sprintf("%d-%dx%d", r.FirstOffset, r.LastOffset, r.DeliveryCount))
		}
		return
	case kmsg.ShareFetchResponseTopicPartition:
		f.batches(field{"ShareFetch.NeededBatches", at.of + f.identity(v)}, neededBatches(value))
	case kmsg.FetchResponseTopicPartition:
		of := at.of + f.identity(v)
		if len(value.RecordBatches) > 0 {
			f.set(field{path: "Fetch.Order"}, of)
		}
		f.set(field{"Fetch.AbortedBatches", of}, abortedBatches(value))
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			f.walk(at, v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			f.walk(at, v.Index(i))
		}
	case reflect.Struct:
		at.of += f.identity(v)
		for i := range v.NumField() {
			name := v.Type().Field(i).Name
			f.member(at.child(name), name, v.Field(i))
		}
	default:
		f.set(at, v)
	}
}

// identity names an element of a list. Kafka's lists are often in hash order.
func (f flattener) identity(v reflect.Value) string {
	for i := range v.NumField() {
		switch member := v.Field(i); v.Type().Field(i).Name {
		case "Topic", "Partition", "NodeID", "TransactionalID":
			if name := fmt.Sprint(reflect.Indirect(member)); name != "" {
				return "/" + name
			}
		case "TopicID":
			return "/" + f.topicName([16]byte(member.Bytes()))
		case "ProducerID":
			if i == 0 {
				return "/" + f.producer(member.Int())
			}
		}
	}
	return ""
}

func (f flattener) member(at field, name string, v reflect.Value) {
	switch name {
	case "UnknownTags", "ErrorMessage", "AcknowledgeErrorMessage", "Port", "Topic", "TopicID":
	case "ErrorCode", "AcknowledgeErrorCode", "ConfigErrorCode":
		if v.Int() == 0 {
			f.set(at, noError)
		} else {
			f.set(at, kerr.TypedErrorForCode(int16(v.Int())).Message)
		}
	case "ProducerID":
		f.set(at, f.producer(v.Int()))
	case "SessionID":
		f.set(at, v.Int() != 0)
	case "Timestamp", "LastTimestamp", "StartTimestamp", "LogAppendTime":
		f.set(at, f.time(v.Int()))
	default:
		f.walk(at, v)
	}
}

func (f flattener) producer(id int64) string {
	if i := slices.Index(f.producerIDs, id); i >= 0 {
		return fmt.Sprint("producer", i)
	}
	return fmt.Sprint(id)
}

func (f flattener) time(millis int64) string {
	switch {
	case millis <= 0:
		return fmt.Sprint(millis)
	case millis < f.firstTime:
		return "now"
	}
	return fmt.Sprint("T+", millis-f.firstTime)
}

func (f flattener) batches(at field, batches []batch) {
	var texts []string
	for _, b := range batches {
		texts = append(texts, fmt.Sprintf("[%d-%d records=%d epoch=%d attributes=%x %s/%d/%d %s crc=%x]",
			b.FirstOffset, b.end()-1, b.NumRecords, b.PartitionLeaderEpoch, b.Attributes,
			f.producer(b.ProducerID), b.ProducerEpoch, b.FirstSequence, f.time(b.MaxTimestamp), checksum(b.Records)))
	}
	f.set(at, strings.Join(texts, " "))
}

func (f flattener) records(at field, data []byte) {
	batches, rest := splitBatches(data)
	f.batches(at, batches)
	if len(batches) == 0 {
		f.set(at.child("BytesOfLoneFragment"), rest)
	} else {
		f.set(at.child("BytesAfterLastBatch"), rest)
	}
}
