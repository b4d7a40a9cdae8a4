package rest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/base/units"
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
	search  *formSearch // nil unless the count has begun one
	body    eraseBody
}

type eraseBody struct {
	keyForm
	Text   bool      // the key also matches by its decoded form
	Forms  []keyForm // of the key, besides its own bytes
	Resume *eraseResume
}

// A keyForm is the bytes of a key, and the tombstones that follow their erasure.
type keyForm struct {
	Key        []byte
	KeySchema  []byte
	Tombstones []int32
}

// An eraseResume is the state of a count or a report that has paused.
type eraseResume struct {
	eraseclient.Unfinished
	Search *formSearch `json:"search,omitempty"`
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
		var resume *eraseclient.Unfinished
		if r := e.body.Resume; r != nil {
			resume, e.search = &r.Unfinished, r.Search
		}
		e.cluster, err = eraseclient.Connect(c.ctx, eraseclient.Options{
			Client: eraseClient{c}, Patience: submitPatience, Pause: time.Now().Add(scanSlice), Resume: resume,
			Progress: func(string) {}, Lost: func(text string) { e.gaps.Missing = append(e.gaps.Missing, strings.TrimSuffix(text, ".")) },
		})
		if err != nil {
			return nil, err
		}
		result, err := handle(e)
		if paused, ok := errors.AsType[*eraseclient.Unfinished](err); ok {
			return map[string]any{"resume": eraseResume{*paused, e.search}}, nil
		} else if k, ok := errors.AsType[*kerr.Error](err); ok {
			return nil, kafkaError(k.Code, new(err.Error()))
		}
		return result, err
	}
}

func (e *eraseCall) newRequest(forms [][]byte) (*erasedkeys.Request, error) {
	keys := append([][]byte{e.body.Key}, forms...)
	if slices.ContainsFunc(keys, func(key []byte) bool { return len(key) == 0 }) {
		return nil, badRequest("give a key; an empty one cannot be erased")
	}
	r, err := e.cluster.NewRequest(e.ctx, e.subject.Name, keys)
	if err == nil && r.TopicID != e.subject.ID {
		return nil, conflict("topic %s was deleted and created again; nothing was erased", r.Topic)
	}
	return r, err
}

func (e *eraseCall) deadline() time.Time { return time.Now().Add(requestTimeout) }

type keyCount struct {
	Gaps
	Records int64 `json:"records"` // of all forms
	foundForm
	Forms []foundForm `json:"forms,omitempty"` // the encoded ones
	// Plan is that of the erasure of these forms.
	Plan *proposal `json:"plan"`
}

type foundForm struct {
	Key        []byte  `json:"key,omitempty"`
	Partitions []int32 `json:"partitions"` // that have these bytes
	// KeySchema is for the header of the tombstones.
	KeySchema []byte `json:"keySchema,omitempty"`
}

const byBytesAdvice = "or give the key's bytes in the format Hex"

// countKey counts the key's own bytes. If a text can have other forms in the topic, it then searches for those, and counts again.
func countKey(e *eraseCall) (any, error) {
	if e.search != nil && !e.search.Done {
		return nil, e.searchForms()
	}
	search := cmp.Or(e.search, &formSearch{})
	r, err := e.newRequest(search.Forms)
	if err != nil {
		return nil, err
	}
	counted, partitions, err := e.cluster.Count(e.ctx, r, e.deadline())
	if err != nil {
		return nil, err
	}
	if e.body.Text && e.search == nil && eraseclient.HasEncodedKeys(counted) {
		e.search = &formSearch{Key: e.body.Key}
		return nil, &eraseclient.Unfinished{Progress: decodingKeys}
	}
	v := keyCount{Gaps: e.gaps, foundForm: findForm(counted, r, e.body.Key)}
	v.Key = nil
	for _, key := range search.Forms {
		v.Forms = append(v.Forms, findForm(counted, r, key))
	}
	for n := range int32(partitions) {
		c, ok := counted[n]
		v.Records += c.Records
		if !ok || c.Error != "" {
			v.Missing = append(v.Missing, fmt.Sprintf("partition %d was not counted: %s", n, cmp.Or(c.Error, "no leader answers")))
		}
	}
	if v.Records == 0 && search.Undecoded != "" {
		return nil, badRequest("the key was not found, and some keys of the topic could not be decoded: %s. "+
			"Make their schemas available, "+byBytesAdvice, search.Undecoded)
	}
	amount := units.Count(v.Records, "record")
	if len(v.Missing) > 0 {
		amount = "at least " + amount
	}
	v.Plan = erasureProposal(e.subject, e.body.Key, search.Forms, amount+", and any that get this key until you confirm,")
	return v, nil
}

// erasureProposal does not limit the records, because an erasure is meant to leave none of its key.
func erasureProposal(t *metadata.Topic, key []byte, forms [][]byte, what string) *proposal {
	p := &proposal{Preview: &plan.Preview{}}
	p.Of(t.ID)
	p.Same(key)
	for _, form := range forms {
		p.Same(form)
	}
	p.Sayf(plan.Loss, "This removes %s from all replicas and the remote store. It cannot be undone or cancelled.", what)
	return p
}

// proposeErasure does not count, which can take many requests. The count has the same plan with the number.
func proposeErasure(c *call) (*proposal, error) {
	var body eraseBody
	t, err := c.topic()
	if err = cmp.Or(err, c.decode(&body)); err != nil {
		return nil, err
	}
	return erasureProposal(t, body.Key, body.encodedKeys(), "every record with this key"), nil
}

func (b eraseBody) encodedKeys() (keys [][]byte) {
	for _, f := range b.Forms {
		keys = append(keys, f.Key)
	}
	return keys
}

const decodingKeys = "Decoding the topic's keys"

// searchForms takes one step, and then pauses the count.
func (e *eraseCall) searchForms() error {
	body, err := json.Marshal(e.search)
	if err != nil {
		return err
	}
	path := fmt.Sprintf("%s/topics/%s/erasures/forms", Prefix, e.subject.Name)
	result, err := e.runPart(e.ctx, Request{Caller: e.request.Caller, Method: http.MethodPost, URL: path, Body: body})
	if refusal, ok := errors.AsType[*statusError](err); ok && refusal.status == http.StatusForbidden {
		return Errorf(refusal.status, "the topic has keys that are not text, and their search needs Read on it: get that, "+byBytesAdvice)
	}
	if err != nil {
		return err
	}
	e.search = new(result.(formSearch))
	return &eraseclient.Unfinished{Progress: decodingKeys}
}

func findForm(counted map[int32]erase.Copy, r *erasedkeys.Request, key []byte) foundForm {
	form, wanted := foundForm{Key: key, Partitions: []int32{}}, erasedkeys.DigestOf(r.Salt, key)
	for _, n := range slices.Sorted(maps.Keys(counted)) {
		for digest, keySchema := range counted[n].FoundKeys {
			if digest != wanted {
				continue
			}
			form.Partitions = append(form.Partitions, n)
			if keySchema != nil {
				form.KeySchema = keySchema
			}
		}
	}
	return form
}

// storeErasure only records the request, and the brokers do the work. keeps I5
func storeErasure(e *eraseCall) (any, error) {
	r, err := e.newRequest(e.body.encodedKeys())
	if err != nil {
		return nil, err
	}
	forms := append([]keyForm{e.body.keyForm}, e.body.Forms...)
	for _, f := range forms {
		if err := e.checkTombstones(f); err != nil { // first, because afterwards nothing tells where the key was
			return nil, err
		}
	}
	defer e.detach()()
	if err := e.cluster.Submit(e.ctx, r, false); err != nil {
		return nil, err
	}
	for _, f := range forms {
		if err := e.writeTombstones(f); err != nil {
			return nil, err
		}
	}
	return map[string]string{"id": r.ID}, nil
}

func (e *eraseCall) checkTombstones(f keyForm) error {
	t := e.subject
	if len(f.Tombstones) == 0 {
		return nil
	}
	if err := e.require(acl.Write, acl.Topic, t.Name); err != nil {
		return err
	}
	if !e.node.LogConfig(e.img, t.Name, e.img.Configs(metadata.TopicResource, t.Name)).Compact {
		return badRequest("topic %s is not compacted, so a tombstone would only write the key again: leave it out", t.Name)
	}
	if slices.Min(f.Tombstones) < 0 || int(slices.Max(f.Tombstones)) >= len(t.Partitions) {
		return badRequest("expected tombstones for partitions from 0 to %d", len(t.Partitions)-1)
	}
	if err := e.cluster.CheckTombstones(e.ctx, t.ID, []erase.Tombstone{{Key: f.Key, KeySchema: f.KeySchema}}); err != nil {
		return fmt.Errorf("topic %s would not take the tombstone, so nothing was erased: %w", t.Name, err)
	}
	return nil
}

func (e *eraseCall) writeTombstones(f keyForm) error {
	var headers []header
	if f.KeySchema != nil {
		headers = []header{{Key: record.KeySchemaHeader, Value: f.KeySchema}}
	}
	tombstone, err := json.Marshal(map[string]any{"key": f.Key, "headers": headers})
	if err != nil {
		return err
	}
	slices.Sort(f.Tombstones)
	for _, n := range slices.Compact(f.Tombstones) {
		path := fmt.Sprintf("%s/topics/%s/partitions/%d/records", Prefix, e.subject.Name, n)
		if _, err := e.runPart(e.ctx, Request{Caller: e.request.Caller, Method: http.MethodPost, URL: path, Body: tombstone}); err != nil {
			return fmt.Errorf("the key is being erased, but its tombstones from partition %d on are missing, so produce them yourself: %w",
				n, err)
		}
	}
	return nil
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
	return e.c.describeBrokers(), nil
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
