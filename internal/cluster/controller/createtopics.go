package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

// partitionsMax bounds the partitions that one request may create, because their records form one batch of the metadata log.
const partitionsMax = 10000

const partitionsMaxMessage = "Excessively large number of partitions per request."

// CreateTopics creates topics. Each topic is created with all its partitions or not at all. The checks run in Kafka's order, so that
// the first error is the same. The partitions accept writes when CreateTopics returns.
func (c *Controller) CreateTopics(ctx context.Context, r *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse {
	resp := r.ResponseKind().(*kmsg.CreateTopicsResponse)
	m := c.mutator(ctx, r.Version >= 6)
	err := c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		var recs []kmeta.Record
		recs, resp.Topics = c.createTopics(d.img, m, r)
		resp.ThrottleMillis = m.throttleMs
		if r.ValidateOnly {
			return nil, nil
		}
		return append(recs, chooseOwnProducerIDs(d.img, recs)...), nil
	})
	if err != nil {
		resp.Topics = resp.Topics[:0]
		code, message := codeAndMessage(err)
		for _, t := range r.Topics {
			resp.Topics = append(resp.Topics, refusedTopic(t.Topic, code, message))
		}
	}
	return resp
}

func refusedTopic(name string, code int16, message *string) kmsg.CreateTopicsResponseTopic {
	t := kmsg.NewCreateTopicsResponseTopic()
	t.Topic, t.ErrorCode, t.ErrorMessage = name, code, message
	return t
}

// createTopics returns the records for a request, and the result for each of its topics.
func (c *Controller) createTopics(
	img *metadata.Image, m *mutator, r *kmsg.CreateTopicsRequest,
) (recs []kmeta.Record, answers []kmsg.CreateTopicsResponseTopic) {
	defaultPartitions := int32(c.static("num.partitions").Int64())
	seen := map[string]int{}
	total := int64(0)
	for _, t := range r.Topics {
		seen[t.Topic]++
		switch {
		case len(t.ReplicaAssignment) > 0:
			total += int64(len(t.ReplicaAssignment))
		case t.NumPartitions == -1:
			total += int64(defaultPartitions)
		case t.NumPartitions > 0:
			total += int64(t.NumPartitions)
		}
	}
	if total > partitionsMax {
		message := partitionsMaxMessage
		for _, t := range r.Topics {
			answers = append(answers, refusedTopic(t.Topic, kerr.PolicyViolation.Code, &message))
		}
		return nil, answers
	}
	collisions := c.collisions(img, r)
	for i := range r.Topics {
		t := &r.Topics[i]
		if n := seen[t.Topic]; n != 1 {
			if n > 1 {
				seen[t.Topic] = -1 // a duplicate name gets only one result
				code, message := codeAndMessage(refuse(kerr.InvalidRequest, "Duplicate topic name."))
				answers = append(answers, refusedTopic(t.Topic, code, message))
			}
			continue
		}
		more, a, err := c.createTopic(img, m, t, collisions)
		if err != nil {
			code, message := codeAndMessage(err)
			answers = append(answers, refusedTopic(t.Topic, code, message))
			continue
		}
		if key := collisionKey(t.Topic); key != "" {
			collisions[key] = t.Topic
		}
		recs = append(recs, more...)
		answers = append(answers, a)
	}
	return recs, answers
}

// collisions maps the collision key of each existing topic to the topic's name. To save a pass over all topics, the map is empty if no
// requested name has a collision key.
func (c *Controller) collisions(img *metadata.Image, r *kmsg.CreateTopicsRequest) map[string]string {
	byKey := map[string]string{}
	mayCollide := false
	for _, t := range r.Topics {
		mayCollide = mayCollide || collisionKey(t.Topic) != ""
	}
	if !mayCollide {
		return byKey
	}
	for t := range img.Topics() {
		if key := collisionKey(t.Name); key != "" {
			byKey[key] = t.Name
		}
	}
	return byKey
}

// createTopic validates one topic, and returns its records and its result.
func (c *Controller) createTopic(
	img *metadata.Image, m *mutator, t *kmsg.CreateTopicsRequestTopic, collisions map[string]string,
) ([]kmeta.Record, kmsg.CreateTopicsResponseTopic, error) {
	var none kmsg.CreateTopicsResponseTopic
	if t.Topic == metadataTopic {
		return nil, none, refuse(kerr.InvalidRequest, metadataTopic+" is the name of the metadata log.")
	}
	if !m.may(acl.Create, t.Topic) {
		return nil, none, refuse(kerr.TopicAuthorizationFailed, "Authorization failed.")
	}
	if err := CheckTopicName(t.Topic); err != nil {
		return nil, none, err
	}
	if img.Topic(t.Topic) != nil {
		return nil, none, refuse(kerr.TopicAlreadyExists, fmt.Sprintf("Topic '%s' already exists.", t.Topic))
	}
	if other, ok := collisions[collisionKey(t.Topic)]; ok && other != t.Topic {
		return nil, none, refuse(kerr.InvalidTopicException, fmt.Sprintf("Topic '%s' collides with existing topic: %s", t.Topic, other))
	}
	t = new(*t)
	closed, err := c.takeClosure(img, m, t)
	if err != nil {
		return nil, none, err
	}
	freed, err := takeName(img, t.Topic, closed)
	if err != nil {
		return nil, none, err
	}
	t.Configs = withInternalConfigs(t)
	overrides, err := c.checkOverrides(img, t)
	if err != nil {
		return nil, none, err
	}
	assignments, err := c.assignReplicas(img, t)
	if err == nil {
		err = m.charge(len(assignments))
	}
	if err != nil {
		return nil, none, err
	}

	// The strings are copied, because they point into the request's buffer and the image outlives it.
	name := strings.Clone(t.Topic)
	id := kmeta.RandomUUID()
	for img.TopicByID(id) != nil {
		id = kmeta.RandomUUID()
	}
	recs := append(closed.records(id), &kmeta.TopicRecord{Name: name, TopicID: id})
	for _, kv := range t.Configs {
		value := strings.Clone(*kv.Value)
		recs = append(recs, &kmeta.ConfigRecord{
			ResourceType: metadata.TopicResource, ResourceName: name, Name: strings.Clone(kv.Name), Value: &value,
		})
	}
	if _, ok := overrides["min.insync.replicas"]; ok && img.Features()[metadata.ELRVersion] > 0 {
		recs = append(recs, &kmeta.ClearELRRecord{TopicName: name})
	}
	for n, replicas := range assignments {
		recs = append(recs, c.newPartition(img, id, int32(n), replicas))
	}

	return append(recs, freed...), c.createdTopic(img, m, t.Topic, id, assignments, overrides), nil
}

// createdTopic returns the result for a new topic. It has the topic's size and configs only if the client may describe its configs.
func (c *Controller) createdTopic(
	img *metadata.Image, m *mutator, name string, id kmeta.UUID, assignments [][]int32, overrides map[string]string,
) kmsg.CreateTopicsResponseTopic {
	a := kmsg.NewCreateTopicsResponseTopic()
	a.Topic, a.TopicID = name, id
	if !m.Has(acl.DescribeConfigs, acl.Topic, name) {
		a.ConfigErrorCode, a.Configs = kerr.TopicAuthorizationFailed.Code, []kmsg.CreateTopicsResponseTopicConfig{}
		return a
	}
	a.NumPartitions, a.ReplicationFactor = int32(len(assignments)), int16(len(assignments[0]))
	layers := c.Layers(img, c.options.NodeID)
	for _, option := range config.Topic() {
		v := config.TopicValue(&option, overrides, layers)
		if !option.Described(overrides, v) {
			continue
		}
		ac := kmsg.NewCreateTopicsResponseTopicConfig()
		ac.Name, ac.Source, ac.IsSensitive = option.Key, int8(v.Source), option.Type == config.Password
		if !v.Null && !ac.IsSensitive {
			text := v.Text
			ac.Value = &text
		}
		a.Configs = append(a.Configs, ac)
	}
	return a
}

// checkOverrides validates the configs of a new topic, and returns them as a map.
func (c *Controller) checkOverrides(img *metadata.Image, t *kmsg.CreateTopicsRequestTopic) (map[string]string, error) {
	overrides := make(map[string]string, len(t.Configs))
	for _, kv := range t.Configs {
		if kv.Value == nil {
			return nil, refuse(kerr.InvalidConfig, "Null value not supported for topic configs: "+kv.Name)
		}
		if err := checkLength(*kv.Value); err != nil {
			return nil, err
		}
		overrides[kv.Name] = *kv.Value
	}
	return overrides, c.checkTopicConfigs(img, t.Topic, nil, overrides)
}

// assignReplicas returns the replicas of each partition of a new topic.
func (c *Controller) assignReplicas(img *metadata.Image, t *kmsg.CreateTopicsRequestTopic) ([][]int32, error) {
	if len(t.ReplicaAssignment) > 0 {
		return c.assignManually(img, t)
	}
	factor, partitions := int(t.ReplicationFactor), t.NumPartitions
	switch {
	case factor < -1 || factor == 0:
		return nil, refuse(kerr.InvalidReplicationFactor, "Replication factor must be larger than 0, or -1 to use the default value.")
	case partitions < -1 || partitions == 0:
		return nil, refuse(kerr.InvalidPartitions, "Number of partitions was set to an invalid non-positive value.")
	}
	if factor == -1 {
		settings := config.Layers{Static: c.options.Static, Brokers: len(slices.Collect(img.BrokersForNewReplicas()))}
		factor = int(settings.Of(config.ReplicationFactorKey).Int64())
	}
	if partitions == -1 {
		partitions = int32(c.static("num.partitions").Int64())
	}
	return place(img, int(partitions), factor)
}

// assignManually validates and returns the replica assignment that the request specifies.
func (c *Controller) assignManually(img *metadata.Image, t *kmsg.CreateTopicsRequestTopic) ([][]int32, error) {
	switch {
	case t.ReplicationFactor != -1:
		return nil, refuse(kerr.InvalidRequest, "A manual partition assignment was specified, but replication factor was not set to -1.")
	case t.NumPartitions != -1:
		return nil, refuse(kerr.InvalidRequest, "A manual partition assignment was specified, but numPartitions was not set to -1.")
	}
	byPartition := map[int32][]int32{}
	factor := 0
	for _, a := range t.ReplicaAssignment {
		if _, twice := byPartition[a.Partition]; twice {
			return nil, refuse(kerr.InvalidReplicaAssignment,
				fmt.Sprintf("Found multiple manual partition assignments for partition %d", a.Partition))
		}
		if err := checkAssignment(img, a.Partition, a.Replicas, factor); err != nil {
			return nil, err
		}
		factor = len(a.Replicas)
		byPartition[a.Partition] = slices.Clone(a.Replicas)
	}
	assignments := make([][]int32, len(byPartition))
	for n := range assignments {
		replicas, ok := byPartition[int32(n)]
		if !ok {
			return nil, refuse(kerr.InvalidReplicaAssignment, "partitions should be a consecutive 0-based integer sequence")
		}
		assignments[n] = replicas
	}
	return assignments, nil
}
