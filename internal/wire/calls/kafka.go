package calls

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// relayedKeys are the APIs that a node may ask another broker to run for a caller.
var relayedKeys = []kmsg.Key{
	kmsg.Fetch, kmsg.Produce, kmsg.ListOffsets, kmsg.OffsetFetch, kmsg.OffsetCommit,
	kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.DescribeConfigs, kmsg.DescribeLogDirs,
}

// kafkaURL has an API's key and version.
const kafkaURL = "/%d/%d"

// Kafka runs Kafka's requests at any broker, under the ACLs and quotas of somebody who has logged in to this node.
type Kafka struct {
	NodeID  int32
	Server  func() *wire.Server
	Image   func() *metadata.Image
	Brokers Brokers
}

// Request sends a request once. The caller has to keep to the throttle time of the response.
func (k Kafka) Request(ctx context.Context, s acl.Session, broker int32, req kmsg.Request) (kmsg.Response, error) {
	body, err := k.Server().EncodeLocal(req)
	if err != nil {
		return nil, err
	}
	if broker == k.NodeID {
		body, err = k.Server().RunLocal(ctx, s, req.Key(), req.GetVersion(), body)
	} else {
		body, err = k.relay(ctx, broker, Call{
			Service: KafkaAPI, Method: http.MethodPost, URL: fmt.Sprintf(kafkaURL, req.Key(), req.GetVersion()), Body: body,
			For: &Caller{s.Principal, s.Host, s.ClientID},
		})
	}
	resp := req.ResponseKind()
	if err == nil {
		err = resp.ReadFrom(body)
	}
	if err != nil {
		return nil, fmt.Errorf("broker %d: %w", broker, err)
	}
	return resp, nil
}

func (k Kafka) relay(ctx context.Context, broker int32, c Call) ([]byte, error) {
	body, status, err := Send(ctx, k.Brokers, k.Image(), broker, c)
	if err == nil && status != http.StatusOK {
		return nil, fmt.Errorf("%.300s", body)
	}
	return body, err
}

// Handler serves the requests of other nodes. The listener bounds their size.
func (k Kafka) Handler() Handler {
	return Handler{BytesMax: math.MaxInt32, Serve: func(ctx context.Context, _ *wire.Request, c Call) (int, []byte) {
		var key, version int16
		if _, err := fmt.Sscanf(c.URL, kafkaURL, &key, &version); err != nil || !slices.Contains(relayedKeys, kmsg.Key(key)) {
			return http.StatusBadRequest, fmt.Appendf(nil, "the API %.20q is not relayed", c.URL)
		}
		s := acl.Session{Principal: c.For.Principal, Host: c.For.Host, ClientID: c.For.ClientID}
		body, err := k.Server().RunLocal(ctx, s, key, version, c.Body)
		if err != nil {
			return http.StatusServiceUnavailable, []byte(err.Error())
		}
		return http.StatusOK, body
	}}
}

// DescribeTopics answers Metadata by an image, because its handler needs a connection. It creates no topic.
func DescribeTopics(img *metadata.Image, s acl.Session, req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	resp := kmsg.NewPtrMetadataResponse()
	for _, asked := range req.Topics {
		described := kmsg.MetadataResponseTopic{Topic: asked.Topic}
		switch t := img.Topic(*asked.Topic); {
		case !s.Allowed(acl.Describe, acl.Topic, *asked.Topic):
			described.ErrorCode = kerr.TopicAuthorizationFailed.Code
		case t == nil:
			described.ErrorCode = kerr.UnknownTopicOrPartition.Code
		default:
			described.TopicID, described.AuthorizedOperations = t.ID, s.Operations(acl.Topic, t.Name)
			for n, p := range t.Partitions {
				partition := kmsg.MetadataResponseTopicPartition{Partition: int32(n), Leader: p.Leader, Replicas: p.Replicas}
				described.Partitions = append(described.Partitions, partition)
			}
		}
		resp.Topics = append(resp.Topics, described)
	}
	return resp
}
