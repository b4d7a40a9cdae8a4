package client

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A View is the metadata that one broker had at one time.
type View struct {
	ClusterID string
	Brokers   map[int32]string                       // the addresses of the live brokers
	Topics    map[string]*kmsg.MetadataResponseTopic // with their partitions in order, and each with its own error code
}

// NewMetadataRequest asks about topics without creating them. nil asks about all topics, and an empty list only about the brokers.
func NewMetadataRequest(topics []string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	if topics != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, len(topics))
	}
	for i := range topics {
		req.Topics[i].Topic = new(topics[i])
	}
	return req
}

// brokersRequest is the cheapest request that a broker answers from its metadata.
func brokersRequest() *kmsg.MetadataRequest { return NewMetadataRequest([]string{}) }

// Metadata asks about topics, or about all if none is named.
func (r Requests) Metadata(ctx context.Context, callName string, topics []string) (*kmsg.MetadataResponse, error) {
	if slices.Contains(topics, "") {
		return nil, NewError(kerr.InvalidTopicException, "The given topic name '' cannot be represented in a request.")
	}
	if len(topics) == 0 {
		topics = nil
	}
	return Call[*kmsg.MetadataResponse](ctx, r, callName, NewMetadataRequest(topics))
}

// Brokers lists the brokers that are not fenced.
func (r Requests) Brokers(ctx context.Context) ([]kmsg.MetadataResponseBroker, error) {
	resp, err := Call[*kmsg.MetadataResponse](ctx, r, "listNodes", brokersRequest())
	if err != nil {
		return nil, err
	}
	return resp.Brokers, nil
}

// View asks for the metadata of some topics, or of all if none is named. It is never answered from a cache.
func (r Requests) View(ctx context.Context, topics ...string) (*View, error) {
	resp, err := r.Metadata(ctx, "describeTopics", topics)
	if err != nil {
		return nil, err
	}
	v := &View{ClusterID: *cmp.Or(resp.ClusterID, new("")), Brokers: map[int32]string{}, Topics: map[string]*kmsg.MetadataResponseTopic{}}
	for _, b := range resp.Brokers {
		v.Brokers[b.NodeID] = joinHostPort(b.Host, b.Port)
	}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.Topic != nil {
			slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
			v.Topics[*t.Topic] = t
		}
	}
	return v, BrokerError(resp.ErrorCode, nil)
}

// Addresses lists the live brokers, in order.
func (v *View) Addresses() []string { return slices.Sorted(maps.Values(v.Brokers)) }

// Leader returns the address and the epoch of a partition's leader. Its error is transient.
func (v *View) Leader(topic string, partition int32) (address string, epoch int32, _ error) {
	if t := v.Topics[topic]; t != nil && int(partition) < len(t.Partitions) {
		if p := t.Partitions[partition]; v.Brokers[p.Leader] != "" {
			return v.Brokers[p.Leader], p.LeaderEpoch, nil
		}
	}
	return "", 0, Transientf("%s-%d has no leader", topic, partition)
}

func joinHostPort(host string, port int32) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}
