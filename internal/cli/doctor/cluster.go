package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// cluster looks at a running broker as its clients do.
func (d *doctor) cluster(ctx context.Context, login client.Properties, clients []clientSizes) {
	login, err := login.Resolved()
	if err == nil {
		d.dial, err = login.Dialer()
	}
	if err != nil {
		d.problem("broker", "", "%s", err.Error())
		return
	}
	var answering []string
	for address := range strings.SplitSeq(login["bootstrap.servers"], ",") {
		took, err := d.probe(ctx, strings.TrimSpace(address))
		if err != nil {
			advice := "check that the broker is running and listens on this address"
			_, unreachable := errors.AsType[*net.OpError](err)
			if mayNeedTLS(err) || (!unreachable && login["security.protocol"] != "") {
				advice = "pass the listener's TLS and SASL settings with --command-config FILE"
			}
			d.problem("broker", advice, "%s: %v", address, err)
			continue
		}
		answering = append(answering, address)
		d.ok("broker", "%s answers in %s", address, roundTime(took))
	}
	if len(answering) == 0 {
		return
	}
	login["bootstrap.servers"] = strings.Join(answering, ",")
	login["default.api.timeout.ms"] = strconv.FormatInt(max(1, d.timeout.Milliseconds()), 10)
	a, err := client.NewAdmin(client.Unobserved, login, "quire-doctor")
	if err != nil {
		d.problem("broker", "", "%v", err)
		return
	}
	defer a.Close()
	a.UseQuickestBroker()
	resp, err := a.Metadata(ctx, "listNodes", nil)
	if err != nil {
		d.problem("broker", "pass SASL and TLS settings with --command-config", "%v", err)
		return
	}
	var reachable []kmsg.MetadataResponseBroker
	for _, b := range resp.Brokers {
		address := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		took, err := d.probe(ctx, address)
		if err != nil {
			d.problem("address", fmt.Sprintf("start the broker if it is down, or set advertised.listeners of broker %d to an address that clients can reach", b.NodeID),
				"broker %d advertises the address %s, which fails from here: %v", b.NodeID, address, err)
			continue
		}
		reachable = append(reachable, b)
		d.ok("address", "broker %d advertises the address %s, which answers from here in %s", b.NodeID, address, roundTime(took))
	}
	if d.health(ctx, login); !d.partitionsReported {
		d.partitions(resp)
	}
	d.brokerSizes(ctx, a, resp, reachable, clients)
}

// partitions looks for those that nobody leads, or whose replicas are not all in sync.
func (d *doctor) partitions(resp *kmsg.MetadataResponse) {
	var all, leaderless, behind int64
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			all++
			switch {
			case p.Leader < 0:
				leaderless++
			case len(p.ISR) < len(p.Replicas):
				behind++
			}
		}
	}
	switch {
	case leaderless > 0:
		d.problem("partitions", "kafka-topics --describe --unavailable-partitions lists them", "%s of %d without a leader", command.Count(leaderless, "partition"), all)
	case behind > 0:
		d.warn("partitions", "kafka-topics --describe --under-replicated-partitions lists them", "%s of %d with replicas out of sync", command.Count(behind, "partition"), all)
	case d.quorumReported:
		d.unchecked("partitions", "", "the replicas were in sync when this broker last heard from the quorum")
	default:
		d.ok("partitions", "%s of %s, each with a leader and all replicas in sync", command.Count(all, "partition"), command.Count(int64(len(resp.Topics)), "topic"))
	}
}

// brokerSizes asks brokers and topics for their limits.
func (d *doctor) brokerSizes(
	ctx context.Context, a *client.Admin, meta *kmsg.MetadataResponse, brokers []kmsg.MetadataResponseBroker, clients []clientSizes,
) {
	var topics []topicSizes
	var names, internal []string
	for _, t := range meta.Topics {
		if t.Topic != nil && !t.IsInternal && t.ErrorCode == 0 {
			names = append(names, *t.Topic)
		} else if t.Topic != nil && t.ErrorCode == 0 {
			internal = append(internal, *t.Topic)
		}
	}
	slices.Sort(names)
	described, err := describeConfigs(ctx, a, kmsg.ConfigResourceTypeTopic, slices.Concat(names, internal), -1)
	if err != nil {
		d.unchecked("config", "", "the limits and min.insync.replicas of %s: %s",
			command.Count(int64(len(names)+len(internal)-len(described)), "topic"), whyNot(err, "DescribeConfigs on the topics"))
	}
	d.minISR(meta, described)
	for _, name := range names {
		if n, ok := numbers(described[name], "max.message.bytes", "segment.bytes"); ok {
			topics = append(topics, topicSizes{name, n[0], n[1]})
		}
	}
	var brokerConfigs []map[string]string
	var limits []brokerSizes
	for _, b := range brokers {
		name := strconv.Itoa(int(b.NodeID))
		values, err := describeConfigs(ctx, a, kmsg.ConfigResourceTypeBroker, []string{name}, b.NodeID)
		if err != nil {
			d.unchecked("config", "", "the limits, disks and transactions of broker %s: %s",
				name, whyNot(err, "DescribeConfigs on the cluster"))
			continue
		}
		v := values[name]
		brokerConfigs = append(brokerConfigs, v)
		d.brokerHealth(ctx, a, meta, b.NodeID, v)
		n, ok := numbers(v, "message.max.bytes", "replica.fetch.max.bytes", "fetch.max.bytes",
			"socket.request.max.bytes", "log.segment.bytes")
		if !ok {
			d.unchecked("sizes", "", "broker %s does not report all its limits", name)
			continue
		}
		limits = append(limits, brokerSizes{name, n[0], n[1], n[2], n[3], n[4]})
	}
	for _, b := range groupSizes(limits) {
		d.sizes(b, topics, clients)
	}
	registered, err := a.DescribeCluster(ctx, client.BrokerEndpoints, true) // replicas can be placed on fenced brokers too
	if err != nil {
		d.unchecked("config", "", "the replication factors: %v", err)
		return
	}
	d.replication(meta, len(registered.Brokers), brokerConfigs, described)
}

// whyNot says why a request failed. permission is what it needs.
func whyNot(err error, permission string) string {
	if client.IsDenied(err) {
		return "this needs " + permission
	}
	return err.Error()
}

// describeConfigs returns the values of each resource that was described, and the first error. If broker < 0, any broker may answer.
func describeConfigs(
	ctx context.Context, a *client.Admin, typ kmsg.ConfigResourceType, names []string, broker int32,
) (map[string]map[string]string, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName = typ, name
		req.Resources = append(req.Resources, r)
	}
	var ask kmsg.Request = req
	if broker >= 0 {
		ask = &client.BrokerRequest{Request: req, Broker: broker}
	}
	resp, err := client.Call[*kmsg.DescribeConfigsResponse](ctx, a, "describeConfigs", ask)
	if err != nil {
		return nil, err
	}
	all := map[string]map[string]string{}
	for _, r := range resp.Resources {
		if r.ErrorCode != 0 {
			err = cmp.Or(err, kerr.ErrorForCode(r.ErrorCode))
			continue
		}
		values := map[string]string{}
		for _, c := range r.Configs {
			if c.Value != nil {
				values[c.Name] = *c.Value
			}
		}
		all[r.ResourceName] = values
	}
	return all, err
}
