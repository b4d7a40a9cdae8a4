package controller

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

// DeleteTopics deletes topics by name or, from version 6 on, by id. Their partitions are gone from this node when it returns.
func (c *Controller) DeleteTopics(ctx context.Context, r *kmsg.DeleteTopicsRequest) *kmsg.DeleteTopicsResponse {
	resp := r.ResponseKind().(*kmsg.DeleteTopicsResponse)
	requested := r.Topics
	if r.Version < 6 {
		requested = nil
		for _, name := range r.TopicNames {
			t := kmsg.NewDeleteTopicsRequestTopic()
			t.Topic = &name
			requested = append(requested, t)
		}
	}
	refuseAll := func(err error) {
		resp.Topics = resp.Topics[:0]
		for _, t := range requested {
			resp.Topics = append(resp.Topics, deletionResult(t.Topic, t.TopicID, err))
		}
	}
	if !c.static("delete.topic.enable").Bool() {
		if r.Version < 3 { // these versions lack TOPIC_DELETION_DISABLED
			refuseAll(refuse(kerr.InvalidRequest, "Topic deletion is disabled."))
		} else {
			refuseAll(refuse(kerr.TopicDeletionDisabled, "Topic deletion is disabled."))
		}
		return resp
	}
	noSchemas := c.deletesNoSchemas(ctx, requested)
	err := c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		var recs []kmeta.Record
		m := c.mutator(ctx, r.Version >= 5)
		recs, resp.Topics = c.deleteTopics(d.img, m, requested, noSchemas)
		resp.ThrottleMillis = m.throttleMs
		return recs, nil
	})
	if err != nil {
		refuseAll(err)
	}
	return resp
}

func deletionResult(name *string, id kmeta.UUID, err error) kmsg.DeleteTopicsResponseTopic {
	t := kmsg.NewDeleteTopicsResponseTopic()
	if name != nil {
		own := *name
		t.Topic = &own
	}
	t.TopicID = id
	t.ErrorCode, t.ErrorMessage = codeAndMessage(err)
	return t
}

// deleteTopics returns the records for a request, and the result for each of its topics. A name or id that is listed twice gets an error.
// As in Kafka, a topic that is listed both by name and by id is not deleted.
func (c *Controller) deleteTopics(
	img *metadata.Image, m *mutator, requested []kmsg.DeleteTopicsRequestTopic, noSchemas bool,
) (recs []kmeta.Record, answers []kmsg.DeleteTopicsResponseTopic) {
	d := topicDeletion{c: c, img: img, m: m, noSchemas: noSchemas, names: map[string]int{}, ids: map[kmeta.UUID]int{}}
	for _, t := range requested {
		switch {
		case t.Topic == nil && t.TopicID != (kmeta.UUID{}):
			d.ids[t.TopicID]++
		case t.Topic != nil && t.TopicID == (kmeta.UUID{}):
			d.names[*t.Topic]++
		}
	}
	var ids []kmeta.UUID
	for _, t := range requested {
		byName, byID := t.Topic != nil, t.TopicID != (kmeta.UUID{})
		switch {
		case byName && byID:
			d.fail(t.Topic, t.TopicID, refuse(kerr.InvalidRequest, "You may not specify both topic name and topic id."))
		case byName:
			d.deleteByName(*t.Topic)
		case byID:
			ids = append(ids, t.TopicID)
		default:
			d.fail(nil, t.TopicID, refuse(kerr.InvalidRequest, "Neither topic name nor id were specified."))
		}
	}
	for _, id := range ids { // after the names, so that deleteByName finds every id that conflicts with its name
		d.deleteByID(id)
	}
	return d.recs, d.results
}

// A topicDeletion collects the records and the results of one DeleteTopics request.
type topicDeletion struct {
	c   *Controller
	img *metadata.Image
	m   *mutator
	// noSchemas means that the topic of the schema registry needs no protection.
	noSchemas bool
	// names and ids count how often the request lists each topic. A count of 0 means that the entry needs no further result.
	names map[string]int
	ids   map[kmeta.UUID]int

	recs    []kmeta.Record
	results []kmsg.DeleteTopicsResponseTopic
}

func (d *topicDeletion) fail(name *string, id kmeta.UUID, err error) {
	d.results = append(d.results, deletionResult(name, id, err))
}

func (d *topicDeletion) admit(topic *metadata.Topic) error {
	if err := d.c.checkSchemasTopic(d.img, kerr.PolicyViolation, topic.Name, "Deleting"); err != nil && !d.noSchemas {
		return err
	}
	return d.c.chargeDeletion(d.img, d.m, topic)
}

func (d *topicDeletion) remove(topic *metadata.Topic) {
	name, err := keepName(d.img, topic)
	if err != nil {
		d.fail(&topic.Name, topic.ID, err)
		return
	}
	d.recs = append(d.recs, name...)
	d.recs = append(d.recs, removeTopic(d.img, topic)...)
	d.results = append(d.results, deletionResult(&topic.Name, topic.ID, nil))
}

func (d *topicDeletion) deleteByName(name string) {
	listed := d.names[name]
	if listed == 0 {
		return
	}
	d.names[name] = 0
	topic := d.img.Topic(name)
	var err error
	switch {
	case listed > 1:
		err = refuse(kerr.InvalidRequest, "Duplicate topic name.")
	case !d.m.Has(acl.Delete, acl.Cluster, acl.ClusterName) && !d.m.Allowed(acl.Describe, acl.Topic, name):
		err = kerr.TopicAuthorizationFailed // the client must not learn whether the topic exists
	case topic == nil:
		err = refuse(kerr.UnknownTopicOrPartition, "This server does not host this topic-partition.")
	case !d.m.may(acl.Delete, topic.Name):
		err = kerr.TopicAuthorizationFailed
	case d.ids[topic.ID] > 0:
		if d.ids[topic.ID] == 1 { // this result stands for the id too; a duplicate id still gets its own error
			d.ids[topic.ID] = 0
		}
		d.fail(&name, topic.ID, refuse(kerr.InvalidRequest, "The provided topic name maps to an ID that was already supplied."))
		return
	default:
		err = d.admit(topic)
	}
	if err != nil {
		d.fail(&name, kmeta.UUID{}, err)
		return
	}
	d.remove(topic)
}

func (d *topicDeletion) deleteByID(id kmeta.UUID) {
	listed := d.ids[id]
	if listed == 0 {
		return
	}
	topic := d.img.TopicByID(id)
	var err error
	switch {
	case listed > 1:
		d.ids[id] = 0
		err = refuse(kerr.InvalidRequest, "Duplicate topic id.")
	case topic == nil:
		err = refuse(kerr.UnknownTopicID, "This server does not host this topic ID.")
	case !d.m.may(acl.Delete, topic.Name):
		err = kerr.TopicAuthorizationFailed
	default:
		err = d.admit(topic)
	}
	if err == nil {
		d.remove(topic)
		return
	}
	var name *string // only a client that may describe the topic learns its name
	if listed == 1 && topic != nil && d.m.Has(acl.Describe, acl.Topic, topic.Name) {
		name = &topic.Name
	}
	d.fail(name, id, err)
}
