// Package kafkatest builds Kafka requests and reads responses, for tests that speak the protocol themselves.
package kafkatest

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Version sets the version of a request.
func Version[R kmsg.Request](req R, v int16) R {
	req.SetVersion(v)
	return req
}

// Produce carries batches for the partitions 0, 1, … of one topic.
func Produce(v int16, topic string, id [16]byte, acks int16, batches ...[]byte) *kmsg.ProduceRequest {
	req := Version(kmsg.NewPtrProduceRequest(), v)
	req.Acks, req.TimeoutMillis = acks, 5000
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.TopicID = topic, id
	for i, b := range batches {
		p := kmsg.NewProduceRequestTopicPartition()
		p.Partition, p.Records = int32(i), b
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	return req
}

// FetchTopic asks for the partitions 0, 1, … of a topic from the given offsets.
func FetchTopic(topic string, id [16]byte, offsets ...int64) kmsg.FetchRequestTopic {
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = topic, id
	for i, o := range offsets {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes, p.CurrentLeaderEpoch = int32(i), o, 1<<20, -1
		t.Partitions = append(t.Partitions, p)
	}
	return t
}

// Fetch is a consumer's request without a session.
func Fetch(v int16, topics ...kmsg.FetchRequestTopic) *kmsg.FetchRequest {
	req := Version(kmsg.NewPtrFetchRequest(), v)
	req.MaxBytes, req.MinBytes, req.SessionEpoch = 50<<20, 1, -1
	req.Topics = topics
	return req
}

// OffsetCommit is an OffsetCommit of some topics, each with some partitions.
func OffsetCommit(version int16, group string, topics, partitions int) *kmsg.OffsetCommitRequest {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version, r.Group, r.MemberID, r.Generation = version, group, "member of "+group, 5
	if version >= 7 {
		r.InstanceID = kmsg.StringPtr("instance of " + group)
	}
	if version <= 4 {
		r.RetentionTimeMillis = 77
	}
	for i := range topics {
		t := kmsg.NewOffsetCommitRequestTopic()
		if version >= 10 {
			t.TopicID = [16]byte{15: byte(i)}
		} else {
			t.Topic = fmt.Sprint("topic-", i)
		}
		for j := range partitions {
			p := kmsg.NewOffsetCommitRequestTopicPartition()
			p.Partition, p.Offset = int32(j), int64(i*1000+j)
			if version >= 6 {
				p.LeaderEpoch = int32(j)
			}
			if j%2 == 1 {
				p.Metadata = kmsg.StringPtr(fmt.Sprint("note ", j))
			}
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	return r
}

// ReadFrame reads one request or response, and returns it without its size.
func ReadFrame(r io.Reader) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(r, frame)
	return frame, err
}
