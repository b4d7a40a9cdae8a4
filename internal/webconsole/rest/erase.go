package rest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/erase/eraseclient"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/security/acl"
)

const (
	// scanSlice is how long a request follows a scan before it returns its progress. keeps I5
	scanSlice = 2 * time.Second
	// submitPatience is how long an erasure waits for leaders that change.
	submitPatience = 5 * time.Second
)

// An eraseCall is a request about the erasures of a topic.
type eraseCall struct {
	*call
	cluster *eraseclient.Cluster
	subject *metadata.Topic
	gaps    Gaps
	body    struct {
		Key        []byte
		KeySchema  []byte
		Tombstones []int32
		Resume     *eraseclient.Unfinished
	}
}

// erasureRoute makes a route of handle. With Local set, the request is a question of another broker's eraseclient.Cluster instead.
func erasureRoute(handle func(*eraseCall) (any, error)) func(*call) (any, error) {
	return func(c *call) (_ any, err error) {
		if c.request.Local {
			return askEraser(c.ctx, c, c.request.Body)
		}
		e := &eraseCall{call: c}
		if e.subject, err = c.topic(); err != nil {
			return nil, err
		}
		if c.request.Method != http.MethodGet {
			if err := c.decode(&e.body); err != nil {
				return nil, err
			}
		}
		e.cluster, err = eraseclient.Connect(c.ctx, eraseclient.Options{
			Client: eraseClient{c}, Patience: submitPatience, Pause: time.Now().Add(scanSlice), Resume: e.body.Resume,
			Progress: func(string) {}, Lost: func(text string) { e.gaps.Missing = append(e.gaps.Missing, strings.TrimSuffix(text, ".")) },
		})
		if err != nil {
			return nil, err
		}
		result, err := handle(e)
		if paused, ok := errors.AsType[*eraseclient.Unfinished](err); ok {
			return map[string]any{"resume": paused}, nil
		} else if k, ok := errors.AsType[*kerr.Error](err); ok {
			return nil, kafkaError(k.Code, new(err.Error()))
		}
		return result, err
	}
}

func (e *eraseCall) newRequest() (*erasedkeys.Request, error) {
	if len(e.body.Key) == 0 {
		return nil, badRequest("give a key; an empty one cannot be erased")
	}
	return e.cluster.NewRequest(e.ctx, e.subject.Name, [][]byte{e.body.Key})
}

func (e *eraseCall) deadline() time.Time { return time.Now().Add(requestTimeout) }

type keyCount struct {
	Gaps
	Records    int64   `json:"records"`
	Partitions []int32 `json:"partitions"` // that have the key
	// KeySchema is for the header of the key's tombstones.
	KeySchema []byte `json:"keySchema,omitempty"`
}

func countKey(e *eraseCall) (any, error) {
	r, err := e.newRequest()
	if err != nil {
		return nil, err
	}
	counted, partitions, err := e.cluster.Count(e.ctx, r, e.deadline())
	v := keyCount{Gaps: e.gaps, Partitions: []int32{}}
	for n := range int32(partitions) {
		c, ok := counted[n]
		if v.Records += c.Records; c.Records > 0 {
			v.Partitions = append(v.Partitions, n)
		}
		if keySchema := c.KeySchemas[0]; keySchema != nil {
			v.KeySchema = keySchema
		}
		if !ok || c.Error != "" {
			v.Missing = append(v.Missing, fmt.Sprintf("partition %d was not counted: %s", n, cmp.Or(c.Error, "no leader answers")))
		}
	}
	return v, err
}

// storeErasure only records the request, and the brokers do the work. keeps I5
func storeErasure(e *eraseCall) (any, error) {
	t := e.subject
	r, err := e.newRequest()
	if err != nil {
		return nil, err
	}
	if len(e.body.Tombstones) > 0 { // checked first, because afterwards nothing tells where the key was
		if err := e.require(acl.Write, acl.Topic, t.Name); err != nil {
			return nil, err
		} else if !e.node.LogConfig(e.img, t.Name, e.img.Configs(metadata.TopicResource, t.Name)).Compact {
			return nil, badRequest("topic %s is not compacted, so a tombstone would only write the key again: leave it out", t.Name)
		} else if slices.Min(e.body.Tombstones) < 0 || int(slices.Max(e.body.Tombstones)) >= len(t.Partitions) {
			return nil, badRequest("expected tombstones for partitions from 0 to %d", len(t.Partitions)-1)
		}
		if err := e.cluster.CheckTombstones(e.ctx, t.ID, []erase.Tombstone{{Key: e.body.Key, KeySchema: e.body.KeySchema}}); err != nil {
			return nil, fmt.Errorf("topic %s would not take the tombstone, so nothing was erased: %w", t.Name, err)
		}
	}
	defer e.detach()()
	if err := e.cluster.Submit(e.ctx, r, false); err != nil {
		return nil, err
	}
	var headers []header
	if e.body.KeySchema != nil {
		headers = []header{{Key: record.KeySchemaHeader, Value: e.body.KeySchema}}
	}
	tombstone, err := json.Marshal(map[string]any{"key": e.body.Key, "headers": headers})
	if err != nil {
		return nil, err
	}
	slices.Sort(e.body.Tombstones)
	for _, n := range slices.Compact(e.body.Tombstones) {
		path := fmt.Sprintf("%s/topics/%s/partitions/%d/records", Prefix, t.Name, n)
		if _, err := e.runPart(e.ctx, Request{Caller: e.request.Caller, Method: http.MethodPost, URL: path, Body: tombstone}); err != nil {
			return nil, fmt.Errorf("the key is being erased, but its tombstones from partition %d on are missing, so produce them yourself: %w", n, err)
		}
	}
	return map[string]string{"id": r.ID}, nil
}

func (e *eraseCall) requests() ([]erase.Summary, error) {
	all, err := e.cluster.List(e.ctx)
	return slices.DeleteFunc(all, func(r erase.Summary) bool { return r.TopicID != e.subject.ID }), err
}

func listErasures(e *eraseCall) (any, error) {
	requests, err := e.requests()
	all := []map[string]any{}
	for _, r := range slices.Backward(requests) {
		all = append(all, map[string]any{"id": r.ID, "time": r.Time, "keys": r.Keys})
	}
	return map[string]any{"erasures": all}, err
}

func reportErasures(e *eraseCall) (any, error) {
	requests, err := e.requests()
	if len(requests) == 0 {
		return nil, cmp.Or(err, notFound("no key was erased from topic %s", e.subject.Name))
	}
	return e.cluster.Report(e.ctx, requests, e.deadline())
}

// An eraseClient reaches each broker as the caller.
type eraseClient struct{ c *call }

func (e eraseClient) Describe(context.Context) (*kmsg.DescribeClusterResponse, error) {
	resp := &kmsg.DescribeClusterResponse{ClusterID: e.c.node.ClusterID}
	for b := range e.c.node.Image().Brokers() {
		resp.Brokers = append(resp.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: b.ID, IsFenced: b.Fenced})
	}
	return resp, nil
}

// Topic reads the newest image, because an erasure tries again after an election.
func (e eraseClient) Topic(_ context.Context, name string) (*kmsg.MetadataResponseTopic, error) {
	t := e.c.node.Image().Topic(name)
	if t == nil {
		return nil, notFound("topic %q was deleted meanwhile", name)
	}
	described := &kmsg.MetadataResponseTopic{Topic: &name, TopicID: t.ID}
	for n, p := range t.Partitions {
		described.Partitions = append(described.Partitions, kmsg.MetadataResponseTopicPartition{Partition: int32(n), Leader: p.Leader, LeaderEpoch: int32(p.LeaderEpoch), Replicas: p.Replicas})
	}
	return described, nil
}

func (e eraseClient) TopicNames(context.Context) (names []string, _ error) {
	for t := range e.c.node.Image().Topics() {
		if e.c.seesTopic(t.Name) {
			names = append(names, t.Name)
		}
	}
	return names, nil
}

func (e eraseClient) AlterConfigs(
	ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest,
) (*kmsg.IncrementalAlterConfigsResponse, error) {
	return req.RequestWith(ctx, e.c.client)
}

func (e eraseClient) Ask(ctx context.Context, to kmsg.DescribeClusterResponseBroker, body []byte) ([]byte, error) {
	if to.NodeID == e.c.node.ID {
		return askEraser(ctx, e.c, body)
	}
	r := e.c.request
	r.Local, r.Body = true, body
	return e.c.relay(ctx, to.NodeID, r)
}

// askEraser sends a query to this broker, which checks the caller's ACLs.
func askEraser(ctx context.Context, c *call, query []byte) (json.RawMessage, error) {
	resp, err := c.client.Request(ctx, &private.Message{APIKey: private.EraseKey, Body: query})
	if err != nil {
		return nil, err
	}
	return resp.(*private.Message).Body, nil
}
