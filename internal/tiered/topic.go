package tiered

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// MetadataTopic records the remote segments of all partitions.
const MetadataTopic = metadata.RemoteLogMetadataTopic

const metadataReadBytes = 1 << 20

// TopicSpec is how MetadataTopic is created.
func TopicSpec(settings config.Layers) kmsg.CreateTopicsRequestTopic {
	replicas := settings.Of("rlmm.config.remote.log.metadata.topic.replication.factor")
	if replicas.Null {
		replicas = settings.Of("offsets.topic.replication.factor")
	}
	t := kmsg.CreateTopicsRequestTopic{
		Topic:             MetadataTopic,
		NumPartitions:     int32(settings.Of("rlmm.config.remote.log.metadata.topic.num.partitions").Int64()),
		ReplicationFactor: int16(replicas.Int64()),
	}
	for name, value := range map[string]string{
		"cleanup.policy": "", // which also keeps retention.disk.percent away
		"retention.ms":   "-1", "retention.bytes": "-1", "unclean.leader.election.enable": "false",
		"min.insync.replicas": settings.Of("rlmm.config.remote.log.metadata.topic.min.isr").Text,
		"flush.messages":      "1", // local segments are deleted on the strength of these records
	} {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	return t
}

// A metadataPartition reaches the leader of a partition of MetadataTopic, directly if that is this broker.
type metadataPartition struct {
	o         *Options
	topicID   kmeta.UUID
	partition int32
}

// local returns the partition if this broker leads it.
func (j metadataPartition) local() *replica.Partition {
	if p := j.o.Replicas.PartitionByID(j.topicID, j.partition); p != nil && p.CheckLeader(-1) == nil {
		return p
	}
	return nil
}

// Request sends a request to the leader.
func (j metadataPartition) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	t := j.o.Image.Load().TopicByID(j.topicID)
	if t == nil || t.Partitions[j.partition].Leader < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	return j.o.Brokers.Request(ctx, t.Partitions[j.partition].Leader, req)
}

var errNoPartition = errors.New("the response has no partition")

func (j metadataPartition) append(ctx context.Context, b record.Batch) (storage.Offset, error) {
	if p := j.local(); p != nil {
		_, epoch := p.Leader()
		a, err := p.AppendInEpoch(epoch, b, -1, storage.AppendOptions{Origin: storage.FromCoordinator})
		if err != nil {
			return 0, err
		}
		return a.LastOffset + 1, p.AwaitCommit(ctx, epoch, a.LastOffset+1)
	}
	resp, err := (&kmsg.ProduceRequest{Acks: -1, TimeoutMillis: int32(metadataTimeout.Milliseconds()), Topics: []kmsg.ProduceRequestTopic{{
		Topic: MetadataTopic, TopicID: j.topicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: j.partition, Records: b}},
	}}}).RequestWith(ctx, j)
	if err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return 0, cmp.Or(err, errNoPartition)
	}
	p := resp.Topics[0].Partitions[0]
	return storage.Offset(p.BaseOffset) + storage.Offset(b.Count()), kerr.ErrorForCode(p.ErrorCode)
}

func (j metadataPartition) read(ctx context.Context, from storage.Offset) ([]byte, storage.Offset, error) {
	if p := j.local(); p != nil {
		end := p.HighWatermark()
		batches, err := readLog(p.Log(), from, end)
		return batches, end, err
	}
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = j.partition, int64(from), metadataReadBytes
	req.ReplicaID, req.Topics = -1, []kmsg.FetchRequestTopic{{Topic: MetadataTopic, TopicID: j.topicID, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	resp, err := req.RequestWith(ctx, j)
	if err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return nil, 0, cmp.Or(err, errNoPartition)
	}
	p := resp.Topics[0].Partitions[0]
	return p.RecordBatches, storage.Offset(p.HighWatermark), kerr.ErrorForCode(p.ErrorCode)
}

func (j metadataPartition) start(ctx context.Context) (storage.Offset, error) {
	const earliest = -2
	resp, err := (&kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: MetadataTopic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: j.partition, CurrentLeaderEpoch: -1, Timestamp: earliest}},
	}}}).RequestWith(ctx, j)
	if err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return 0, cmp.Or(err, errNoPartition)
	}
	p := resp.Topics[0].Partitions[0]
	return storage.Offset(p.Offset), kerr.ErrorForCode(p.ErrorCode)
}

func readLog(log *storage.Log, from, end storage.Offset) ([]byte, error) {
	d, err := log.Read(from, storage.ReadOptions{MaxBytes: metadataReadBytes, Limit: end, MinOneBatch: true})
	defer d.Release()
	var batches bytes.Buffer
	for _, r := range d.Regions {
		if _, err := r.WriteTo(&batches); err != nil {
			return nil, err
		}
	}
	return batches.Bytes(), err
}
