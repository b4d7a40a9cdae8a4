package rest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/calls"
)

// withoutShares is for a route of which 0.8.0 asks other brokers for a part, in a form that this release does not serve.
// Such a request must not run the whole route.
func withoutShares(handle func(*call) (any, error)) func(*call) (any, error) {
	return func(c *call) (any, error) {
		if c.request.Local {
			return nil, conflict("broker %d runs a later release: use its console, or finish the upgrade", c.node.ID)
		}
		return handle(c)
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
		return calls.DescribeTopics(c.img, c.session, r), nil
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
	resp, err := c.node.Kafka.Request(ctx, c.session, broker, req)
	switch {
	case errors.Is(err, calls.ErrOlderRelease):
		return nil, conflict("%v, or use the command line", err)
	case err != nil:
		return nil, silentBroker(broker, cmp.Or(errors.Unwrap(err), err))
	}
	wire.AwaitThrottle(ctx, resp)
	return resp, nil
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
