package simulation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// These functions use partition 0 of a topic. They send single requests, so that each retry is the test's choice.

const requestTimeout = 4 * time.Second

// A route sends requests to one broker.
type route struct {
	c      *cluster
	broker int32
}

func (r route) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if r.broker < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.c.patience, requestTimeout))
	defer cancel()
	return r.c.hosts[r.broker].clients.Load().Request(ctx, address(r.broker, brokerPort), req)
}

func (c *cluster) partition(topic string) *metadata.Partition { return c.partitionAt(topic, 0) }

func (c *cluster) partitionAt(topic string, index int32) *metadata.Partition {
	if t := c.image().Topic(topic); t != nil {
		return t.Partitions[index]
	}
	return &metadata.Partition{Leader: -1}
}

func (c *cluster) topicID(topic string) (id [16]byte) {
	if t := c.image().Topic(topic); t != nil {
		id = t.ID
	}
	return id
}

func (c *cluster) leader(topic string) int32 { return c.partition(topic).Leader }

// anyBroker is the route to the last broker that is up.
func (c *cluster) anyBroker() route {
	r := route{c, -1}
	for b := range c.image().Brokers() {
		if b.Active() && c.hosts[b.ID] != nil && c.node(b.ID) != nil {
			r.broker = b.ID
		}
	}
	return r
}

func failure(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s", kerr.ErrorForCode(code), *cmp.Or(message, new("")))
}

// create makes a topic on the given replicas, or on any three. Settings are KEY=VALUE.
func (c *cluster) create(topic string, replicas []int32, settings ...string) error {
	if replicas == nil {
		return c.createPartitions(topic, nil, settings...)
	}
	return c.createPartitions(topic, [][]int32{replicas}, settings...)
}

// createPartitions makes a topic with a partition for each list of replicas, or else with one.
func (c *cluster) createPartitions(topic string, assignment [][]int32, settings ...string) error {
	t := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: 1, ReplicationFactor: 3}
	for i, replicas := range assignment {
		t.NumPartitions, t.ReplicationFactor = -1, -1
		partition := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: replicas}
		t.ReplicaAssignment = append(t.ReplicaAssignment, partition)
	}
	t.Configs = c.topicConfigs(settings...)
	resp, err := (&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{t}}).RequestWith(c.t.Context(), c.anyBroker())
	if err != nil {
		return err
	}
	return failure(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

// topicConfigs returns the settings, and the defaults that they do not replace.
func (c *cluster) topicConfigs(settings ...string) (configs []kmsg.CreateTopicsRequestTopicConfig) {
	for _, s := range slices.Concat(settings, c.topicDefaults) {
		key, value, _ := strings.Cut(s, "=")
		if !slices.ContainsFunc(configs, func(set kmsg.CreateTopicsRequestTopicConfig) bool { return set.Name == key }) {
			configs = append(configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
		}
	}
	return configs
}

func (c *cluster) configure(kind kmsg.ConfigResourceType, name, key, value string) error {
	return c.configureVia(c.anyBroker(), kind, name, key, value)
}

func (c *cluster) configureVia(via route, kind kmsg.ConfigResourceType, name, key, value string) error {
	resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kind, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}},
	}}).RequestWith(c.t.Context(), via)
	if err != nil {
		return err
	}
	return failure(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

// reassign cancels the reassignment if there are no replicas.
func (c *cluster) reassign(topic string, replicas ...int32) error {
	guardtest.Expect(c.t, guardtest.Reassignment...)
	resp, err := (&kmsg.AlterPartitionAssignmentsRequest{AllowReplicationFactorChange: true, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}},
	}}).RequestWith(c.t.Context(), c.anyBroker())
	if err != nil {
		return err
	}
	if resp.ErrorCode != 0 {
		return failure(resp.ErrorCode, resp.ErrorMessage)
	}
	return failure(resp.Topics[0].Partitions[0].ErrorCode, resp.Topics[0].Partitions[0].ErrorMessage)
}

// electPreferred returns every partition of a healthy cluster to its preferred replica, and waits until all nodes know that.
func (c *cluster) electPreferred() {
	c.t.Helper()
	isDisplaced := func(p *metadata.Partition) bool { return p.Leader != p.Replicas[0] }
	c.await("the preferred replicas lead", func() bool {
		for t := range c.image().Topics() {
			if slices.ContainsFunc(t.Partitions, isDisplaced) {
				err := errorOf(kmsg.NewPtrElectLeadersRequest().RequestWith(c.t.Context(), c.anyBroker()))
				c.log.Info("SIMULATION: elect the preferred replicas", "error", err)
				return false
			}
		}
		return c.healthy()
	})
}

func (c *cluster) upgradeKRaft() error {
	resp, err := (&kmsg.UpdateFeaturesRequest{FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: metadata.KRaftVersion, MaxVersionLevel: 1, UpgradeType: 1},
	}}).RequestWith(c.t.Context(), c.anyBroker())
	if err != nil {
		return err
	}
	return failure(resp.ErrorCode, resp.ErrorMessage)
}

func (c *cluster) directory(id int32) [16]byte {
	meta, _, err := logdir.Formatted(c.hosts[id].fs, "data")
	c.must(err)
	return meta.DirectoryID
}

func (c *cluster) addVoter(id int32) error {
	resp, err := (&kmsg.AddRaftVoterRequest{VoterID: id, VoterDirectoryID: c.directory(id), Listeners: []kmsg.AddRaftVoterRequestListener{
		{Name: "CONTROLLER", Host: fmt.Sprint("10.0.0.", id), Port: controllerPort},
	}}).RequestWith(c.t.Context(), c.anyBroker())
	if err != nil {
		return err
	}
	return failure(resp.ErrorCode, resp.ErrorMessage)
}

func (c *cluster) removeVoter(id int32, directory [16]byte) error {
	resp, err := (&kmsg.RemoveRaftVoterRequest{VoterID: id, VoterDirectoryID: directory}).RequestWith(c.t.Context(), c.anyBroker())
	if err != nil {
		return err
	}
	return failure(resp.ErrorCode, resp.ErrorMessage)
}

// A producer is the identity in a batch. The zero value with id -1 is a plain producer.
type producer struct {
	id          int64
	epoch       int16
	sequence    int32
	transaction *string
	acks        int16
	partition   int32
	// misleading gives every fourth record a header with zeros, and with bytes that look like batches.
	misleading bool
}

var (
	plain   = producer{id: -1, epoch: -1, sequence: -1, acks: -1}
	acksOne = producer{id: -1, epoch: -1, sequence: -1, acks: 1}
)

func (c *cluster) initProducer(broker int32, transaction *string) (producer, error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = transaction, 10_000
	resp, err := req.RequestWith(c.t.Context(), route{c, broker})
	if err != nil {
		return producer{}, err
	}
	return producer{id: resp.ProducerID, epoch: resp.ProducerEpoch, transaction: transaction, acks: -1}, kerr.ErrorForCode(resp.ErrorCode)
}

// produce sends one record. A text of the form KEY=VALUE has a key, and KEY= is a tombstone.
func (c *cluster) produce(broker int32, topic string, p producer, text string) (int64, error) {
	r := record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(text)}
	if key, value, ok := strings.Cut(text, "="); ok {
		r.Key, r.Value = []byte(key), append([]byte(nil), value...)
	}
	if p.misleading && p.sequence%4 == 0 {
		r.Headers = []record.Header{{Key: "payload", Value: seeds.NthPayload(int(p.sequence), 2000)}}
	}
	b := record.NewBuilder()
	if b.ProducerID, b.ProducerEpoch, b.BaseSequence = p.id, p.epoch, p.sequence; p.transaction != nil {
		b.Attributes = record.AttrTransactional
	}
	b.Add(r)
	batch, err := b.Batch(nil)
	if err != nil {
		return -1, err
	}
	ms := int32(cmp.Or(c.patience, requestTimeout).Milliseconds()) - 500
	resp, err := (&kmsg.ProduceRequest{Acks: p.acks, TransactionID: p.transaction, TimeoutMillis: ms, Topics: []kmsg.ProduceRequestTopic{
		{TopicID: c.topicID(topic), Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p.partition, Records: batch}}},
	}}).RequestWith(c.t.Context(), route{c, broker})
	if err != nil {
		return -1, err
	}
	answer := resp.Topics[0].Partitions[0]
	return answer.BaseOffset, failure(answer.ErrorCode, answer.ErrorMessage)
}

func (c *cluster) endTransaction(broker int32, p *producer, commit bool) error {
	resp, err := (&kmsg.EndTxnRequest{TransactionalID: *p.transaction, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit}).RequestWith(c.t.Context(), route{c, broker})
	if err != nil {
		return err
	}
	p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
	return kerr.ErrorForCode(resp.ErrorCode)
}

// fetch reads as a consumer. edit may be nil.
func (c *cluster) fetch(broker int32, topic string, offset int64, edit func(*kmsg.FetchRequest)) (*kmsg.FetchResponseTopicPartition, error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: c.topicID(topic), Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	if edit != nil {
		edit(req)
	}
	resp, err := req.RequestWith(c.t.Context(), route{c, broker})
	if err != nil {
		return nil, err
	}
	r := &resp.Topics[0].Partitions[0]
	return r, kerr.ErrorForCode(r.ErrorCode)
}

func (c *cluster) latest(broker int32, topic string) (int64, error) {
	return c.offsetAt(broker, topic, -1)
}

func (c *cluster) offsetAt(broker int32, topic string, timestamp int64) (int64, error) {
	resp, err := (&kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}},
	}}).RequestWith(c.t.Context(), route{c, broker})
	if err != nil {
		return -1, err
	}
	return resp.Topics[0].Partitions[0].Offset, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// createCoordinators makes the topics of the group and transaction coordinators.
func (c *cluster) createCoordinators() {
	for kind := range int8(2) {
		resp, err := (&kmsg.FindCoordinatorRequest{CoordinatorType: kind, CoordinatorKeys: []string{"k"}}).RequestWith(c.t.Context(), c.anyBroker())
		c.must(err)
		c.must(kerr.ErrorForCode(resp.Coordinators[0].ErrorCode))
	}
}

func (c *cluster) commit(broker int32, group, topic string, offset int64) error {
	resp, err := (&kmsg.OffsetCommitRequest{Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{TopicID: c.topicID(topic), Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}},
	}}).RequestWith(c.t.Context(), route{c, broker})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func (c *cluster) committed(broker int32, group, topic string) (int64, error) {
	resp, err := (&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{
		{Group: group, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{TopicID: c.topicID(topic), Partitions: []int32{0}}}},
	}}).RequestWith(c.t.Context(), route{c, broker})
	if err != nil {
		return -1, err
	}
	if err := kerr.ErrorForCode(resp.Groups[0].ErrorCode); err != nil {
		return -1, err
	}
	p := resp.Groups[0].Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}
