package plan

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/config"
)

// resourcesMax bounds the things that one request describes. keeps I7
const resourcesMax = 2000

// A reader reads the state of a cluster for one plan or export, and asks for no part of it twice.
type reader struct {
	admin  *client.Admin
	prober Prober
	// silent has the brokers that are down or have not answered, once answeringBrokers has run.
	silent []int32

	description lazily[*kmsg.DescribeClusterResponse]
	brokers     lazily[[]configs]
	quire       lazily[bool]
	allTopics   lazily[map[string]*kmsg.MetadataResponseTopic]
	moving      lazily[map[client.TopicPartition]int]
}

func newReader(c Cluster) *reader {
	if c.Prober == nil {
		c.Prober = c.Admin
	}
	return &reader{admin: c.Admin, prober: c.Prober}
}

type lazily[T any] struct {
	isRead bool
	value  T
	err    error
}

func (l *lazily[T]) get(read func() (T, error)) (T, error) {
	if !l.isRead {
		l.value, l.err = read()
		l.isRead = true
	}
	return l.value, l.err
}

func (r *reader) describeCluster(ctx context.Context) (*kmsg.DescribeClusterResponse, error) {
	return r.description.get(func() (*kmsg.DescribeClusterResponse, error) {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.IncludeClusterAuthorizedOperations, req.IncludeFencedBrokers = true, true
		resp, err := client.Call[*kmsg.DescribeClusterResponse](ctx, r.admin, "describeCluster", req)
		if err != nil {
			return nil, err
		}
		return resp, client.BrokerError(resp.ErrorCode, resp.ErrorMessage)
	})
}

// allows reads a field of authorized operations.
func allows(operations int32, op kmsg.ACLOperation) bool { return operations&(1<<op) != 0 }

// isQuire relies on Apache Kafka closing the connection for a request that it does not know.
func (r *reader) isQuire(ctx context.Context) (bool, error) {
	return r.quire.get(func() (bool, error) {
		_, _, err := r.prober.QueryAdmin(ctx, "/explain/acl", url.Values{})
		if errors.Is(err, io.EOF) || oserror.Reset(err) {
			return false, nil
		}
		return err == nil, err
	})
}

// topics describes the named topics with the caller's rights on them, or for nil all that the caller may describe.
// One that does not exist has an error code.
func (r *reader) topics(ctx context.Context, names []string) (topics map[string]*kmsg.MetadataResponseTopic, _ error) {
	req := client.NewMetadataRequest(names)
	req.IncludeTopicAuthorizedOperations = names != nil
	err := client.Retry{}.Do(ctx, func() error {
		resp, err := client.Call[*kmsg.MetadataResponse](ctx, r.admin, "describeTopics", req)
		if err != nil {
			return err
		}
		topics = make(map[string]*kmsg.MetadataResponseTopic, len(resp.Topics))
		for i, t := range resp.Topics {
			if t.Topic != nil {
				topics[*t.Topic] = &resp.Topics[i]
			}
		}
		for _, name := range names {
			if t := topics[name]; t == nil || t.ErrorCode == kerr.LeaderNotAvailable.Code { // as from a broker that is behind
				return client.Transientf("the broker cannot tell yet whether topic %s exists", name)
			}
		}
		return nil
	})
	return topics, err
}

func (r *reader) visibleTopics(ctx context.Context) (map[string]*kmsg.MetadataResponseTopic, error) {
	return r.allTopics.get(func() (map[string]*kmsg.MetadataResponseTopic, error) { return r.topics(ctx, nil) })
}

// seesAllTopics reports whether the caller may describe a topic that no ACL can have been written for.
func (r *reader) seesAllTopics(ctx context.Context) (bool, error) {
	const name = "-any.topic-"
	topics, err := r.topics(ctx, []string{name})
	return err == nil && topics[name].ErrorCode != kerr.TopicAuthorizationFailed.Code, err
}

// replicas returns the replication factor that a topic has once its reassignments have ended, or 0 if its partitions differ.
func (r *reader) replicas(ctx context.Context, t *kmsg.MetadataResponseTopic) (factor int16, _ error) {
	leaving, err := r.moving.get(func() (map[client.TopicPartition]int, error) { return r.leavingReplicas(ctx) })
	for i, p := range t.Partitions {
		count := int16(len(p.Replicas) - leaving[client.TopicPartition{Topic: *t.Topic, Partition: p.Partition}])
		if i > 0 && count != factor {
			return 0, err
		}
		factor = count
	}
	return factor, err
}

// leavingReplicas counts the replicas that reassignments remove. It finds none if the caller may not list them.
func (r *reader) leavingReplicas(ctx context.Context) (map[client.TopicPartition]int, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.TimeoutMillis = r.admin.TimeoutMillis()
	resp, err := client.Call[*kmsg.ListPartitionReassignmentsResponse](ctx, r.admin, "listPartitionReassignments", req)
	if err != nil {
		return nil, err
	}
	if err := client.BrokerError(resp.ErrorCode, resp.ErrorMessage); err != nil && !client.IsDenied(err) {
		return nil, err
	}
	leaving := map[client.TopicPartition]int{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			leaving[client.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = len(p.RemovingReplicas)
		}
	}
	return leaving, nil
}

// A resource is how configs of one kind are addressed.
type resource struct {
	typ    kmsg.ConfigResourceType
	source kmsg.ConfigSource // of a value that the thing has itself
}

var resources = map[declared.Kind]resource{
	declared.ClusterKind: {kmsg.ConfigResourceTypeBroker, kmsg.ConfigSourceDynamicDefaultBrokerConfig},
	declared.TopicKind:   {kmsg.ConfigResourceTypeTopic, kmsg.ConfigSourceDynamicTopicConfig},
	declared.GroupKind:   {kmsg.ConfigResourceTypeGroupConfig, kmsg.ConfigSourceGroupConfig},
}

// The configs of a thing as a broker has described them.
type configs struct {
	kind    declared.Kind
	entries []kmsg.DescribeConfigsResponseResourceConfig
	err     error
}

// own returns the values that the thing has itself. A secret is nil.
func (c configs) own() declared.Configs {
	own := declared.Configs{}
	for _, e := range c.entries {
		if e.Source != resources[c.kind].source {
			continue
		}
		if own[e.Name] = nil; e.Value != nil {
			own[e.Name] = new(declared.Canonical(c.kind, e.Name, *e.Value))
		}
	}
	return own
}

// effective returns the value that applies, or nil if it is not described.
func (c configs) effective(key string) *string {
	for _, e := range c.entries {
		if e.Name == key && e.Value != nil {
			return new(declared.Canonical(c.kind, key, *e.Value))
		}
	}
	return nil
}

func (r *reader) configs(ctx context.Context, kind declared.Kind, names []string) (map[string]configs, error) {
	all := make(map[string]configs, len(names))
	for some := range slices.Chunk(names, resourcesMax) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range some {
			one := kmsg.DescribeConfigsRequestResource{ResourceType: resources[kind].typ, ResourceName: name}
			req.Resources = append(req.Resources, one)
			all[name] = configs{err: errors.New("the broker did not describe its configs")}
		}
		resp, err := client.Call[*kmsg.DescribeConfigsResponse](ctx, r.admin, "describeConfigs", req)
		if err != nil {
			return nil, err
		}
		for _, one := range resp.Resources {
			c := configs{kind: kind, entries: one.Configs}
			if err := client.BrokerError(one.ErrorCode, one.ErrorMessage); err != nil {
				c.err = client.Needs(err, "DescribeConfigs on "+declared.Ref{Kind: kind, Name: one.ResourceName}.String())
			}
			all[one.ResourceName] = c
		}
	}
	return all, nil
}

func (r *reader) answeringBrokers(ctx context.Context) (ids []int32, _ error) {
	cluster, err := r.describeCluster(ctx)
	if err != nil {
		return nil, err
	}
	var fenced []int32
	for _, b := range cluster.Brokers {
		if b.IsFenced {
			fenced = append(fenced, b.NodeID)
		} else {
			ids = append(ids, b.NodeID)
		}
	}
	slices.Sort(ids)
	r.silent = slices.Sorted(slices.Values(append(fenced, r.prober.SilentBrokers(ctx, ids)...)))
	return slices.DeleteFunc(ids, func(id int32) bool { return slices.Contains(r.silent, id) }), nil
}

// brokerConfigs describes each broker that answers, with synonyms. There is at least one.
func (r *reader) brokerConfigs(ctx context.Context) ([]configs, error) {
	return r.brokers.get(func() (all []configs, _ error) {
		ids, err := r.answeringBrokers(ctx)
		if err != nil {
			return nil, err
		}
		for _, id := range ids {
			req := kmsg.NewPtrDescribeConfigsRequest()
			req.IncludeSynonyms = true
			name := fmt.Sprint(id)
			req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: name}}
			resp, err := client.Call[*kmsg.DescribeConfigsResponse](ctx, r.admin, "describeConfigs", req)
			if err != nil {
				return nil, err
			}
			for _, one := range resp.Resources {
				if err := client.BrokerError(one.ErrorCode, one.ErrorMessage); err != nil {
					return nil, client.Needs(err, "DescribeConfigs on the cluster")
				}
				all = append(all, configs{kind: declared.ClusterKind, entries: one.Configs})
			}
		}
		if len(all) == 0 {
			return nil, errors.New("no broker has described its configs")
		}
		return all, nil
	})
}

// layers returns the configs of a broker from which topics and groups inherit.
func (c configs) layers() config.Layers {
	l := config.Layers{DynamicBroker: map[string]string{}, DynamicDefault: map[string]string{}, Static: map[string]string{}}
	bySource := map[kmsg.ConfigSource]map[string]string{
		kmsg.ConfigSourceDynamicBrokerConfig: l.DynamicBroker, kmsg.ConfigSourceDynamicDefaultBrokerConfig: l.DynamicDefault,
		kmsg.ConfigSourceStaticBrokerConfig: l.Static,
	}
	for _, e := range c.entries {
		for _, s := range e.ConfigSynonyms {
			if layer := bySource[s.Source]; layer != nil && s.Value != nil {
				layer[s.Name] = *s.Value
			}
		}
	}
	return l
}

// acls returns all ACLs by principal. The map is nil if the cluster has no authorizer.
func (r *reader) acls(ctx context.Context) (map[string][]client.ACL, error) {
	all, err := r.admin.DescribeACLs(ctx, nil)
	if client.Is(err, kerr.SecurityDisabled) {
		return nil, nil
	} else if err != nil {
		return nil, client.Needs(err, "Describe on the cluster")
	}
	byPrincipal := map[string][]client.ACL{}
	for _, a := range all {
		byPrincipal[a.Principal] = append(byPrincipal[a.Principal], a)
	}
	return byPrincipal, nil
}

// quotas returns all quotas by their names.
func (r *reader) quotas(ctx context.Context) (map[string]declared.Quota, error) {
	described, err := manage.DescribeQuotas(ctx, r.admin)
	all := map[string]declared.Quota{}
	for _, one := range described {
		q := declared.Quota{Entity: one.Entity, Limits: map[string]*float64{}}
		for key, limit := range one.Values {
			q.Limits[key] = &limit
		}
		all[q.Name()] = q
	}
	return all, err
}
