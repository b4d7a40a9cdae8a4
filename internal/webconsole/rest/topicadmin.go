package rest

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/base/units"
)

func createTopic(c *call) (any, error) {
	body := struct {
		Name              string
		Partitions        int32
		ReplicationFactor int16
		Configs           map[string]string
	}{Partitions: -1, ReplicationFactor: -1}
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	t := kmsg.CreateTopicsRequestTopic{Topic: body.Name, NumPartitions: body.Partitions, ReplicationFactor: body.ReplicationFactor}
	for key, value := range body.Configs {
		value, err := withoutUnit(key, value)
		if err != nil {
			return nil, err
		}
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	return done{}, kafkaError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

func proposeTopicDeletion(c *call) (*proposal, error) {
	p, err := c.planTopic(declared.Topic{Absent: true})
	if err != nil {
		return nil, err
	}
	return &proposal{Preview: p.Preview()}, nil
}

func deleteTopic(c *call) (any, error) {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: new(c.path("topic"))}}
	if t := c.img.Topic(c.path("topic")); t != nil && c.query.Has("plan") { // spares one that was created since the check
		req.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: t.ID}}
	}
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	return done{}, kafkaError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

func proposePartitions(c *call) (*proposal, error) {
	var body struct{ Count int32 }
	t, err := c.topic()
	if err = cmp.Or(err, c.decode(&body)); err != nil {
		return nil, err
	}
	if int(body.Count) <= len(t.Partitions) {
		return nil, badRequest("the topic has %s, and the new total must be higher", units.Count(int64(len(t.Partitions)), "partition"))
	}
	p, err := c.planTopic(declared.Topic{Partitions: body.Count})
	if err != nil {
		return nil, err
	}
	return &proposal{Preview: p.Preview()}, nil
}

func addPartitions(c *call) (any, error) {
	var body struct{ Count int32 }
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: c.path("topic"), Count: body.Count}}
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	return done{}, kafkaError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}
