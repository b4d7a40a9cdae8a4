package rest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// A kafkaMessage is an encoded request or response of Kafka's protocol, on its way between two nodes.
type kafkaMessage struct {
	Key, Version int16
	Bytes        []byte
}

// relayedKeys are the APIs that a route may send to another broker.
var relayedKeys = []kmsg.Key{
	kmsg.Fetch, kmsg.Produce, kmsg.ListOffsets, kmsg.OffsetFetch, kmsg.OffsetCommit,
	kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.DescribeConfigs, kmsg.DescribeLogDirs,
}

// withKafkaRelay is for a route that uses clusterAdmin. The other brokers get the same route with Local set, and a kafkaMessage as
// its body. So they serve that with the caller's ACLs and quotas.
func withKafkaRelay(handle func(*call) (any, error)) func(*call) (any, error) {
	return func(c *call) (any, error) {
		if !c.request.Local {
			return handle(c)
		}
		var m kafkaMessage
		if err := c.decode(&m); err != nil {
			return nil, err
		}
		if !slices.Contains(relayedKeys, kmsg.Key(m.Key)) {
			return nil, badRequest("API %d is not relayed", m.Key)
		}
		req := kmsg.RequestForKey(m.Key)
		req.SetVersion(m.Version)
		if err := req.ReadFrom(m.Bytes); err != nil {
			return nil, badRequest("invalid relayed request: %v", err)
		}
		resp, err := c.client.Request(c.ctx, req)
		if err != nil {
			return nil, err
		}
		return kafkaMessage{m.Key, resp.GetVersion(), resp.AppendTo(nil)}, nil
	}
}

// clusterAdmin returns a client.CoordinatorAdmin that reaches every broker as the caller.
func (c *call) clusterAdmin() *client.Admin {
	return client.CoordinatorAdmin(func(ctx context.Context, _ string, req kmsg.Request) (kmsg.Response, error) {
		now := *c // the call follows changes of leaders
		now.img = c.node.Image()
		return now.route(ctx, req)
	})
}

func (c *call) route(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	var broker int32
	var err error
	switch r := req.(type) {
	case *kmsg.MetadataRequest:
		return c.describeLeaders(r), nil
	case *kmsg.DescribeClusterRequest:
		return c.describeBrokers(), nil
	case *kmsg.ListOffsetsRequest:
		return c.listOffsetsAtLeaders(ctx, r)
	case *kmsg.DescribeLogDirsRequest:
		return c.describeLogDirsAtLeaders(ctx, r)
	case *client.BrokerRequest:
		broker, req = r.Broker, r.Request
	case *kmsg.OffsetFetchRequest:
		broker, err = c.coordinatorOf(r.Groups[0].Group)
	case *kmsg.OffsetCommitRequest:
		broker, err = c.coordinatorOf(r.Group)
	case *kmsg.JoinGroupRequest:
		broker, err = c.coordinatorOf(r.Group)
	case *kmsg.SyncGroupRequest:
		broker, err = c.coordinatorOf(r.Group)
	case *kmsg.HeartbeatRequest:
		broker, err = c.coordinatorOf(r.Group)
	case *kmsg.LeaveGroupRequest:
		broker, err = c.coordinatorOf(r.Group)
	case *kmsg.DescribeConfigsRequest:
		broker, err = c.describerOf(r)
	case *kmsg.CreatePartitionsRequest:
		broker, r.TimeoutMillis = c.node.ID, int32(gatherTimeout.Milliseconds())
	case *kmsg.IncrementalAlterConfigsRequest, *kmsg.InitProducerIDRequest:
		broker = c.node.ID
	default:
		err = fmt.Errorf("%s has no route", kmsg.NameForKey(req.Key()))
	}
	if err != nil {
		return nil, err
	}
	resp, err := c.askBroker(ctx, broker, req)
	if refusal, ok := errors.AsType[*statusError](err); ok && refusal.status == http.StatusServiceUnavailable {
		return nil, client.Transient(err)
	}
	c.nameTopics(resp)
	return resp, err
}

// describerOf returns the broker whose own configs a request asks for, or else this one.
func (c *call) describerOf(req *kmsg.DescribeConfigsRequest) (int32, error) {
	if len(req.Resources) != 1 || req.Resources[0].ResourceType != kmsg.ConfigResourceTypeBroker || req.Resources[0].ResourceName == "" {
		return c.node.ID, nil
	}
	id, err := strconv.ParseInt(req.Resources[0].ResourceName, 10, 32)
	return int32(id), err
}

func (c *call) askBroker(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
	if broker == c.node.ID {
		return c.client.Request(ctx, req)
	}
	req.SetVersion(req.MaxVersion())
	encoded, err := wire.Encode(req)
	if err != nil {
		return nil, err
	}
	r := c.request
	r.Local = true
	if r.Body, err = json.Marshal(kafkaMessage{req.Key(), req.GetVersion(), encoded}); err != nil {
		return nil, err
	}
	body, err := c.relay(ctx, broker, r)
	if refusal, ok := errors.AsType[*statusError](err); ok && refusal.status == http.StatusNotFound { // it lacks the route
		return nil, conflict("broker %d runs an earlier release: upgrade it, or use the command line", broker)
	} else if err != nil {
		return nil, err
	}
	var m kafkaMessage
	if err := json.Unmarshal(body, &m); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	resp.SetVersion(m.Version)
	return resp, resp.ReadFrom(m.Bytes)
}

// describeBrokers answers DescribeCluster by the newest image, because its handler needs a connection.
func (c *call) describeBrokers() *kmsg.DescribeClusterResponse {
	resp := &kmsg.DescribeClusterResponse{ClusterID: c.node.ClusterID}
	resp.ClusterAuthorizedOperations = c.session.Operations(acl.Cluster, acl.ClusterName)
	for b := range c.node.Image().Brokers() {
		resp.Brokers = append(resp.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: b.ID, IsFenced: b.Fenced})
	}
	return resp
}

// describeLeaders answers Metadata by the call's image, because its handler needs a connection. keeps I3
func (c *call) describeLeaders(req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	resp := kmsg.NewPtrMetadataResponse()
	for _, asked := range req.Topics {
		described := kmsg.MetadataResponseTopic{Topic: asked.Topic}
		switch t := c.img.Topic(*asked.Topic); {
		case !c.session.Allowed(acl.Describe, acl.Topic, *asked.Topic):
			described.ErrorCode = kerr.TopicAuthorizationFailed.Code
		case t == nil:
			described.ErrorCode = kerr.UnknownTopicOrPartition.Code
		default:
			described.TopicID, described.AuthorizedOperations = t.ID, c.session.Operations(acl.Topic, t.Name)
			for n, p := range t.Partitions {
				partition := kmsg.MetadataResponseTopicPartition{Partition: int32(n), Leader: p.Leader, Replicas: p.Replicas}
				described.Partitions = append(described.Partitions, partition)
			}
		}
		resp.Topics = append(resp.Topics, described)
	}
	return resp
}

// nameTopics completes an OffsetFetch response, which has only the ids of topics.
func (c *call) nameTopics(resp kmsg.Response) {
	fetched, ok := resp.(*kmsg.OffsetFetchResponse)
	if !ok {
		return
	}
	for _, g := range fetched.Groups {
		for i := range g.Topics {
			if t := c.img.TopicByID(g.Topics[i].TopicID); t != nil {
				g.Topics[i].Topic = t.Name
			}
		}
	}
}
