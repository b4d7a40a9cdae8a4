package schemaregistry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A leader is the broker that leads the topic's partition. The zero value means that the topic does not exist.
type leader struct {
	broker int32
	start  position // offset 0 in its epoch
}

func (l leader) continues(p position) bool {
	return p.Topic == l.start.Topic && p.Epoch == l.start.Epoch
}

var (
	errNoTopic  = errors.New("this node does not know it yet")
	errReplaced = errors.New("the nodes do not agree on its leader yet")
)

func leaderIn(img *metadata.Image) (leader, error) {
	t := img.Topic(Topic)
	switch {
	case t == nil:
		return leader{}, errNoTopic
	case len(t.Partitions) != 1:
		return leader{}, errorf(codeStoreFailed, "The topic %s has %d partitions, and a schema registry needs it to have one. "+
			"If it has no schemas, run quire topic delete %[1]s: the registry then creates it", Topic, len(t.Partitions))
	case t.Partitions[0].Leader < 0:
		return leader{}, errors.New("it has no leader; see quire cluster status")
	}
	if _, closed := img.Restoring(t); closed {
		return leader{}, errors.New("it is being restored")
	}
	p := t.Partitions[0]
	return leader{p.Leader, position{Topic: t.ID, Epoch: int32(p.LeaderEpoch)}}, nil
}

// findLeader asks the controller before it says that there is no topic, because another node may just have created it. keeps I3
func (r *Registry) findLeader(ctx context.Context) (leader, error) {
	l, err := leaderIn(r.options.Image.Load())
	if !errors.Is(err, errNoTopic) {
		return l, err
	}
	probe := kmsg.CreateTopicsRequestTopic{Topic: Topic, NumPartitions: 1, ReplicationFactor: 1}
	if err := r.askToCreate(ctx, probe, true); errors.Is(err, kerr.TopicAlreadyExists) {
		return leaderIn(r.options.Image.Load())
	} else if err != nil {
		return leader{}, fmt.Errorf("the controller cannot tell whether it exists: %w", err)
	}
	return leader{}, nil
}

// confirmLeader fails unless every replica that could have replaced the leader of a position knows of no later one. A leader that is cut
// off learns of its successor only after some seconds, and must not say meanwhile that a new schema does not exist. keeps I3
func (r *Registry) confirmLeader(ctx context.Context, at position) error {
	if !at.hasTopic() { // the controller has said so
		return nil
	}
	t := r.options.Image.Load().TopicByID(at.Topic)
	if t == nil || int32(t.Partitions[0].LeaderEpoch) != at.Epoch {
		return errReplaced
	}
	p := t.Partitions[0]
	needsNoAsking := func(broker int32) bool { return broker == p.Leader || broker == r.options.NodeID }
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	ask := func(broker int32) (kmsg.Response, error) {
		return r.options.Brokers.Request(ctx, broker, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(Topic)}}})
	}
	for _, answer := range scatter.Ask(slices.DeleteFunc(slices.Concat(p.ISR, p.ELR), needsNoAsking), brokersAtOnce, ask).Gather() {
		if answer.Err != nil {
			return fmt.Errorf("broker %d may have become its leader, and does not answer: %s", answer.From, peer.Explain(answer.Err))
		}
		for _, known := range answer.Value.(*kmsg.MetadataResponse).Topics {
			if len(known.Partitions) == 0 || known.TopicID != at.Topic || known.Partitions[0].LeaderEpoch > at.Epoch {
				return errReplaced
			}
		}
	}
	return nil
}

// createTopic creates the topic for the first change. Until then a backup can be restored into the cluster, or another registry's
// topic be copied to it.
func (r *Registry) createTopic(ctx context.Context) error {
	replicas := r.options.ReplicationFactor()
	t := kmsg.CreateTopicsRequestTopic{
		Topic: Topic, NumPartitions: 1, ReplicationFactor: replicas,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{
			{Name: "cleanup.policy", Value: new("compact")},
			{Name: "flush.messages", Value: new("1")},
			{Name: "min.insync.replicas", Value: new(strconv.Itoa(int(replicas+1) / 2))},
			{Name: "unclean.leader.election.enable", Value: new("false")},
		},
	}
	if err := r.askToCreate(ctx, t, false); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("it cannot be created with the %d replicas of offsets.topic.replication.factor: %w", replicas, err)
	}
	return nil
}

func (r *Registry) askToCreate(ctx context.Context, t kmsg.CreateTopicsRequestTopic, validateOnly bool) error {
	asNode := acl.NewContext(ctx, acl.Session{})
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.Topics, req.ValidateOnly = 7, []kmsg.CreateTopicsRequestTopic{t}, validateOnly
	answers := r.options.CreateTopics(asNode, req).Topics
	if len(answers) == 0 {
		return errors.New("the controller answered for no topic")
	}
	switch e := kerr.TypedErrorForCode(answers[0].ErrorCode); e {
	case nil:
		return nil
	case kerr.TopicAlreadyExists:
		return e
	default:
		return errors.New(*cmp.Or(answers[0].ErrorMessage, &e.Description))
	}
}
