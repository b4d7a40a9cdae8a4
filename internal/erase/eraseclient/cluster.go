package eraseclient

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/erase"
)

// A Client reaches a cluster as one user.
type Client interface {
	// Describe lists the brokers, including the fenced ones.
	Describe(context.Context) (*kmsg.DescribeClusterResponse, error)
	Topic(ctx context.Context, name string) (*kmsg.MetadataResponseTopic, error)
	TopicNames(context.Context) ([]string, error)
	AlterConfigs(context.Context, *kmsg.IncrementalAlterConfigsRequest) (*kmsg.IncrementalAlterConfigsResponse, error)
	// Ask sends the body of a private.EraseKey request to a broker, and returns the body of the response.
	Ask(ctx context.Context, broker kmsg.DescribeClusterResponseBroker, body []byte) ([]byte, error)
}

// Options of a Cluster.
type Options struct {
	Client
	// Patience is how long Submit retries while partition leaders change.
	Patience time.Duration
	// Progress receives a line about the work under way, and "" when that work has ended.
	Progress func(text string)
	// Lost receives one message for each broker that cannot be checked.
	Lost func(text string)
	// Pause is the time after which Count and Report stop waiting, and return an *Unfinished. Zero means never.
	Pause time.Time
	// Resume is the *Unfinished that the previous call returned, if any.
	Resume *Unfinished
}

// An Unfinished is a count or a report that has paused. The brokers end its scans by themselves if it is not resumed.
type Unfinished struct {
	Progress string                 `json:"progress"`
	Scan     string                 `json:"scan"`
	Answers  map[int32]erase.Answer `json:"answers"`
	Retry    bool                   `json:"retry"` // the paused scan is already the second attempt
}

func (u *Unfinished) Error() string { return "paused: " + u.Progress }

// A Cluster is what one command or console request knows of the brokers: which of them are lost, and where a paused scan resumes.
// A broker is lost if it is fenced or has failed to answer.
type Cluster struct {
	Options
	id           string
	brokers      []*broker      // all registered brokers, ordered by id
	reportedLost map[int32]bool // the brokers that SayLost has reported
	isRetry      bool           // the current scan is the second attempt
}

type broker struct {
	id          int32
	description kmsg.DescribeClusterResponseBroker
	lost        error // if set, the broker is not asked again until the next refresh
}

const (
	// answerWait is a little longer than a broker delays its answer to a query about a running scan.
	answerWait = 1500 * time.Millisecond
	pollPause  = 200 * time.Millisecond
	// failureGrace is how long the client waits for a replica whose erasure fails, or for a broker that lacks the request.
	failureGrace = 10 * time.Second
)

var errDown = errors.New("it is down")

// ErrScanTimeout means that a scan has passed its deadline.
var ErrScanTimeout = errors.New("the scan did not end in time")

// Connect lists the cluster's brokers.
func Connect(ctx context.Context, o Options) (*Cluster, error) {
	c := &Cluster{Options: o, reportedLost: map[int32]bool{}, isRetry: o.Resume != nil && o.Resume.Retry}
	return c, c.refresh(ctx)
}

func (c *Cluster) refresh(ctx context.Context) error {
	resp, err := c.Describe(ctx)
	if err != nil {
		return err
	}
	c.id = resp.ClusterID
	c.brokers = nil
	for _, b := range resp.Brokers {
		added := &broker{id: b.NodeID, description: b}
		if b.IsFenced {
			added.lost = errDown
		}
		c.brokers = append(c.brokers, added)
	}
	slices.SortFunc(c.brokers, func(a, b *broker) int { return cmp.Compare(a.id, b.id) })
	return nil
}

// broker returns the registered broker with the given id, or nil.
func (c *Cluster) broker(id int32) *broker {
	for _, b := range c.brokers {
		if b.id == id {
			return b
		}
	}
	return nil
}

// SayLost reports each lost broker to Options.Lost, once.
func (c *Cluster) SayLost() {
	for _, b := range c.brokers {
		if b.lost != nil && !c.reportedLost[b.id] {
			c.reportedLost[b.id] = true
			c.Lost(fmt.Sprintf("Broker %d cannot be checked: %v. It erases its replicas when it is back, before it serves them.",
				b.id, b.lost))
		}
	}
}

func (c *Cluster) mustPause() bool { return !c.Pause.IsZero() && time.Now().After(c.Pause) }

// A Refusal is a Kafka error code together with a message that explains it.
type Refusal struct {
	text string
	code error
}

func (r Refusal) Error() string { return r.text }
func (r Refusal) Unwrap() error { return r.code }

func (c *Cluster) ask(ctx context.Context, b *broker, q erase.Query) (a erase.Answer, _ error) {
	body, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	var answer []byte
	for range 2 { // the first attempt may use a connection from before the broker restarted
		if answer, err = c.Ask(ctx, b.description, body); err == nil {
			break
		}
	}
	if err != nil && ctx.Err() != nil {
		return a, errDown
	}
	if err != nil {
		return a, fmt.Errorf("it does not answer, or runs Apache Kafka or an older Quire (%v)", err)
	}
	if err := json.Unmarshal(answer, &a); err != nil {
		return a, err
	}
	if code := kerr.ErrorForCode(a.Code); code != nil {
		return a, Refusal{a.Message, code}
	}
	return a, nil
}

// scan runs a scan on all brokers, and returns the results of those that finished it.
func (c *Cluster) scan(ctx context.Context, q erase.Query, deadline time.Time) (map[int32]erase.Answer, error) {
	results := map[int32]erase.Answer{}
	q.Scan = rand.Text()
	if c.Resume != nil && c.Resume.Scan != "" {
		maps.Copy(results, c.Resume.Answers)
		q.Scan = c.Resume.Scan
		c.Resume = nil
	}
	defer c.Progress("")
	for {
		answers, err := c.askAll(ctx, q, results)
		if err != nil {
			return nil, err
		}
		maps.Copy(results, answers)
		done := true
		var bytesRead int64
		for _, b := range c.brokers {
			bytesRead += results[b.id].Bytes
			if b.lost == nil && !results[b.id].Done {
				done = false
			}
		}
		progress := "Scanned " + units.FormatSize(bytesRead)
		switch {
		case done:
			return results, nil
		case time.Now().After(deadline):
			return nil, ErrScanTimeout
		case c.mustPause():
			return nil, &Unfinished{Progress: progress, Scan: q.Scan, Answers: results, Retry: c.isRetry}
		default:
			c.Progress(progress)
		}
	}
}

// askAll sends a query to each broker that is not lost, except those whose answer in skip is already Done.
// It marks a broker that does not answer as lost. If a broker returns an error code, askAll fails with that Refusal.
func (c *Cluster) askAll(ctx context.Context, q erase.Query, skip map[int32]erase.Answer) (map[int32]erase.Answer, error) {
	var asked []int32
	for _, b := range c.brokers {
		if b.lost == nil && !skip[b.id].Done {
			asked = append(asked, b.id)
		}
	}
	answers := askUnlessFenced(ctx, c, asked, func(ctx context.Context, id int32) (erase.Answer, error) {
		return c.ask(ctx, c.broker(id), q)
	})
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	byID := map[int32]erase.Answer{}
	for _, got := range answers {
		_, refused := errors.AsType[Refusal](got.Err)
		metadataBehind := errors.Is(got.Err, kerr.UnknownTopicID) && q.Op == erase.OpState
		switch {
		case got.Err == nil || metadataBehind:
			byID[got.From] = got.Value
		case refused:
			return nil, fmt.Errorf("broker %d: %w", got.From, got.Err)
		default:
			c.broker(got.From).lost = got.Err
		}
	}
	return byID, nil
}

// askUnlessFenced asks all the brokers at once. It cancels the request to a broker that gets fenced meanwhile,
// since a paused or unreachable broker never answers.
func askUnlessFenced[T any](
	ctx context.Context, c *Cluster, brokers []int32, ask func(context.Context, int32) (T, error),
) []scatter.Answer[int32, T] {
	contexts, cancels := map[int32]context.Context{}, map[int32]context.CancelFunc{}
	for _, id := range brokers {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		contexts[id] = ctx
		cancels[id] = cancel
	}
	pending := scatter.Ask(brokers, len(brokers), func(id int32) (T, error) { return ask(contexts[id], id) })
	done := make(chan []scatter.Answer[int32, T])
	go func() { done <- pending.Gather() }()
	for {
		select {
		case answers := <-done:
			return answers
		case <-time.After(answerWait):
		}
		if resp, err := c.Describe(ctx); err == nil { // without the list of brokers, the requests end by their timeout
			for _, b := range resp.Brokers {
				if cancel := cancels[b.NodeID]; b.IsFenced && cancel != nil {
					cancel()
				}
			}
		}
	}
}

// List returns the requests that any broker knows, oldest first.
func (c *Cluster) List(ctx context.Context) (all []erase.Summary, _ error) {
	answers, err := c.askAll(ctx, erase.Query{Op: erase.OpList}, nil)
	if err == nil && len(answers) == 0 && len(c.brokers) > 0 {
		err = fmt.Errorf("broker %d: %w", c.brokers[0].id, c.brokers[0].lost)
	}
	for _, a := range answers {
		all = append(all, a.Requests...)
	}
	slices.SortFunc(all, func(a, b erase.Summary) int { return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.ID, b.ID)) })
	return slices.CompactFunc(all, func(a, b erase.Summary) bool { return a.ID == b.ID }), err
}

// Change sends the configs that add or remove a request.
func (c *Cluster) Change(ctx context.Context, topic string, configs map[string]string, validateOnly bool) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}
	for name, value := range configs {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := &kmsg.IncrementalAlterConfigsRequest{
		Resources:    []kmsg.IncrementalAlterConfigsRequestResource{resource},
		ValidateOnly: validateOnly,
	}
	resp, err := c.AlterConfigs(ctx, req)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		switch code := kerr.ErrorForCode(r.ErrorCode); {
		case code == kerr.InvalidConfig:
			return errors.New("the active controller runs Apache Kafka or an older Quire, which cannot erase")
		case code != nil:
			return Refusal{*cmp.Or(r.ErrorMessage, new(code.Error())), code}
		}
	}
	return nil
}
