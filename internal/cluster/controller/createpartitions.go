package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

// CreatePartitions adds partitions to topics. The request's Count is the new total.
func (c *Controller) CreatePartitions(ctx context.Context, r *kmsg.CreatePartitionsRequest) *kmsg.CreatePartitionsResponse {
	resp := r.ResponseKind().(*kmsg.CreatePartitionsResponse)
	add := func(name string, err error) {
		t := kmsg.NewCreatePartitionsResponseTopic()
		t.Topic = name
		t.ErrorCode, t.ErrorMessage = codeAndMessage(err)
		resp.Topics = append(resp.Topics, t)
	}
	m := c.mutator(ctx, r.Version >= 3)
	err := c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		seen := map[string]int{}
		for _, t := range r.Topics {
			seen[t.Topic]++
		}
		var recs []kmeta.Record
		for i := range r.Topics {
			t := &r.Topics[i]
			switch n := seen[t.Topic]; {
			case n > 1:
				add(t.Topic, refuse(kerr.InvalidRequest, "Duplicate topic name."))
				seen[t.Topic] = 0
			case n == 1:
				more, err := c.createPartitions(d.img, m, t, partitionsMax-len(recs))
				recs = append(recs, more...)
				add(t.Topic, err)
			}
		}
		resp.ThrottleMillis = m.throttleMs
		if r.ValidateOnly {
			return nil, nil
		}
		return recs, nil
	})
	if err != nil {
		resp.Topics = resp.Topics[:0]
		for _, t := range r.Topics {
			add(t.Topic, err)
		}
	}
	return resp
}

// createPartitions returns the records for one topic of a request. room is how many more partitions the request may create.
func (c *Controller) createPartitions(
	img *metadata.Image, m *mutator, t *kmsg.CreatePartitionsRequestTopic, room int,
) ([]kmeta.Record, error) {
	if !m.Allowed(acl.Alter, acl.Topic, t.Topic) {
		return nil, refuse(kerr.TopicAuthorizationFailed, "")
	}
	topic := img.Topic(t.Topic)
	if topic == nil {
		return nil, refuse(kerr.UnknownTopicOrPartition, "This server does not host this topic-partition.")
	}
	if err := checkMayGrow(img, t); err != nil {
		return nil, err
	}
	existing := len(topic.Partitions)
	switch {
	case t.Topic == metadata.RemoteLogMetadataTopic:
		return nil, refuse(kerr.InvalidPartitions,
			"The partition count of "+metadata.RemoteLogMetadataTopic+" cannot change: remote segments would no longer be found.")
	case int(t.Count) == existing:
		return nil, refuse(kerr.InvalidPartitions, fmt.Sprintf("Topic already has %d partition(s).", existing))
	case int(t.Count) < existing:
		return nil, refuse(kerr.InvalidPartitions,
			fmt.Sprintf("The topic %s currently has %d partition(s); %d would not be an increase.", t.Topic, existing, t.Count))
	}
	if err := c.checkSchemasTopic(img, kerr.InvalidPartitions, t.Topic, "Adding partitions to"); err != nil {
		return nil, err
	}
	if err := c.checkInternal(img, kerr.InvalidPartitions, t.Topic, "Adding partitions to"); err != nil {
		return nil, err
	}
	more := int(t.Count) - existing
	if more > room {
		return nil, refuse(kerr.PolicyViolation, partitionsMaxMessage)
	}
	factor := len(topic.Partitions[0].Replicas)
	var assignments [][]int32
	if t.Assignment == nil {
		var err error
		if assignments, err = place(img, more, factor); err != nil {
			return nil, err
		}
	} else {
		if len(t.Assignment) != more {
			return nil, refuse(kerr.InvalidReplicaAssignment, fmt.Sprintf("Attempted to add %d additional partition(s), "+
				"but only %d assignment(s) were specified.", more, len(t.Assignment)))
		}
		for i, a := range t.Assignment {
			if err := checkAssignment(img, int32(existing+i), a.Replicas, factor); err != nil {
				return nil, err
			}
			assignments = append(assignments, slices.Clone(a.Replicas))
		}
	}
	if err := m.charge(more); err != nil {
		return nil, err
	}
	var recs []kmeta.Record
	for i, replicas := range assignments {
		recs = append(recs, c.newPartition(img, topic.ID, int32(existing+i), replicas))
	}
	return recs, nil
}
