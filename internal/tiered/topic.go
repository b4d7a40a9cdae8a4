package tiered

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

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

// TopicSpec returns the partitions, replication factor and configs with which MetadataTopic is created.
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
		"cleanup.policy":                 "", // this also exempts the topic from retention.disk.percent
		"retention.ms":                   "-1",
		"retention.bytes":                "-1",
		"unclean.leader.election.enable": "false",
		"min.insync.replicas":            settings.Of("rlmm.config.remote.log.metadata.topic.min.isr").Text,
		"flush.messages":                 "1", // the records must be durable, because local segments are deleted after them
	} {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	return t
}

// A metadataPartition implements remoteMetadata. It sends requests to the partition's leader, or uses the log if this broker leads it.
type metadataPartition struct {
	o         *Options
	topicID   kmeta.UUID
	partition int32
}

// local returns the partition if this broker leads it.
func (mp metadataPartition) local() *replica.Partition {
	if p := mp.o.Replicas.PartitionByID(mp.topicID, mp.partition); p != nil && p.CheckLeader(-1) == nil {
		return p
	}
	return nil
}

// Request sends a request to the leader.
func (mp metadataPartition) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	t := mp.o.Image.Load().TopicByID(mp.topicID)
	if t == nil || t.Partitions[mp.partition].Leader < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	return mp.o.Brokers.Request(ctx, t.Partitions[mp.partition].Leader, req)
}

var errNoPartition = errors.New("the response has no partition")

func (mp metadataPartition) append(ctx context.Context, b record.Batch) (storage.Offset, error) {
	if p := mp.local(); p != nil {
		return leaderOf(p).appendAt(ctx, 0, b)
	}
	partitions := []kmsg.ProduceRequestTopicPartition{{Partition: mp.partition, Records: b}}
	req := &kmsg.ProduceRequest{
		Acks:          -1,
		TimeoutMillis: int32(metadataTimeout.Milliseconds()),
		Topics:        []kmsg.ProduceRequestTopic{{Topic: MetadataTopic, TopicID: mp.topicID, Partitions: partitions}},
	}
	resp, err := req.RequestWith(ctx, mp)
	if err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return 0, cmp.Or(err, errNoPartition)
	}
	p := resp.Topics[0].Partitions[0]
	return storage.Offset(p.BaseOffset) + storage.Offset(b.Count()), kerr.ErrorForCode(p.ErrorCode)
}

func (mp metadataPartition) read(ctx context.Context, from storage.Offset) ([]byte, storage.Offset, error) {
	if p := mp.local(); p != nil {
		end := p.HighWatermark()
		batches, err := readLog(p.Log(), from, end)
		return batches, end, err
	}
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition = mp.partition
	part.FetchOffset = int64(from)
	part.PartitionMaxBytes = metadataReadBytes
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: MetadataTopic, TopicID: mp.topicID, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	resp, err := req.RequestWith(ctx, mp)
	if err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return nil, 0, cmp.Or(err, errNoPartition)
	}
	p := resp.Topics[0].Partitions[0]
	return p.RecordBatches, storage.Offset(p.HighWatermark), kerr.ErrorForCode(p.ErrorCode)
}

func (mp metadataPartition) bounds(ctx context.Context) (start, end storage.Offset, err error) {
	const earliest, latest = -2, -1 // unlike a fetch, a request for the latest offset fails while a new leader's high watermark is behind
	if start, err = mp.listOffset(ctx, earliest); err == nil {
		end, err = mp.listOffset(ctx, latest)
	}
	return start, end, err
}

func (mp metadataPartition) listOffset(ctx context.Context, timestamp int64) (storage.Offset, error) {
	partitions := []kmsg.ListOffsetsRequestTopicPartition{{Partition: mp.partition, CurrentLeaderEpoch: -1, Timestamp: timestamp}}
	req := &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: MetadataTopic, Partitions: partitions}}}
	resp, err := req.RequestWith(ctx, mp)
	if err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return 0, cmp.Or(err, errNoPartition)
	}
	p := resp.Topics[0].Partitions[0]
	return storage.Offset(p.Offset), kerr.ErrorForCode(p.ErrorCode)
}

// A localLeader implements metadataLeader.
type localLeader struct {
	*replica.Partition
	epoch storage.Epoch
}

func leaderOf(p *replica.Partition) localLeader {
	_, epoch := p.Leader()
	return localLeader{Partition: p, epoch: epoch}
}

func (p localLeader) mayTrim() bool {
	_, hasLimits := p.Metadata().Limits() // there are none under Kafka's rules
	lags := func(f replica.Follower) bool { return !f.InSync }
	return hasLimits && p.CheckLeader(p.epoch) == nil && !slices.ContainsFunc(p.Followers(), lags)
}

// appendAt takes the offset 0 for any.
func (p localLeader) appendAt(ctx context.Context, offset storage.Offset, batches ...record.Batch) (storage.Offset, error) {
	for _, b := range batches {
		a, err := p.AppendInEpoch(p.epoch, b, -1, storage.AppendOptions{Origin: storage.FromCoordinator, OnlyAt: offset})
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return 0, err
		}
		offset = a.LastOffset + 1
	}
	return offset, p.AwaitCommit(ctx, p.epoch, offset)
}

func (p localLeader) deleteBelow(ctx context.Context, offset storage.Offset) error {
	_, err := p.DeleteRecords(ctx, offset)
	return err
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
