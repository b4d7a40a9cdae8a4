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
	// Ask sends the body of a request of private.EraseKey to a broker, and returns that of the response.
	Ask(ctx context.Context, broker kmsg.DescribeClusterResponseBroker, body []byte) ([]byte, error)
}

// Options of a Cluster.
type Options struct {
	Client
	// Patience is how long Submit tries again while leaders change.
	Patience time.Duration
	// Progress gets a line about the work under way, and "" when that has ended. Lost gets each broker that cannot be checked, once.
	Progress, Lost func(text string)
	// Pause, unless zero, is when Count and Report return an *Unfinished. Resume is the one that the last call returned.
	Pause  time.Time
	Resume *Unfinished
}

// An Unfinished is a count or a report that has paused. The brokers end its scans by themselves if it is not resumed.
type Unfinished struct {
	Progress string                 `json:"progress"`
	Scan     string                 `json:"scan"`
	Answers  map[int32]erase.Answer `json:"answers"`
	Retry    bool                   `json:"retry"` // it is not the first scan
}

func (u *Unfinished) Error() string { return "paused: " + u.Progress }

// A Cluster is what one command or request knows of the brokers: which of them are lost, and where a paused scan goes on.
type Cluster struct {
	Options
	id string
	// brokers are all that are registered, by id.
	brokers []*broker
	named   map[int32]bool // by SayLost
	retry   bool
}

// A broker that is lost is not asked again, until the next refresh.
type broker struct {
	id          int32
	description kmsg.DescribeClusterResponseBroker
	lost        error
}

const (
	// answerWait is a little more than a broker holds a question about a running scan.
	answerWait = 1500 * time.Millisecond
	pollPause  = 200 * time.Millisecond
	// failureGrace is how long a replica may fail, or a broker lack the request, before it is no longer waited for.
	failureGrace = 10 * time.Second
)

var errDown = errors.New("it is down")

// ErrScanTimeout means that a scan has passed its deadline.
var ErrScanTimeout = errors.New("the scan did not end in time")

// Connect finds the brokers.
func Connect(ctx context.Context, o Options) (*Cluster, error) {
	c := &Cluster{Options: o, named: map[int32]bool{}, retry: o.Resume != nil && o.Resume.Retry}
	return c, c.refresh(ctx)
}

func (c *Cluster) refresh(ctx context.Context) error {
	resp, err := c.Describe(ctx)
	if err != nil {
		return err
	}
	c.id, c.brokers = resp.ClusterID, nil
	for _, b := range resp.Brokers {
		added := &broker{id: b.NodeID, description: b}
		if c.brokers = append(c.brokers, added); b.IsFenced {
			added.lost = errDown
		}
	}
	slices.SortFunc(c.brokers, func(a, b *broker) int { return cmp.Compare(a.id, b.id) })
	return nil
}

// SayLost names the brokers that are down, each once.
func (c *Cluster) SayLost() {
	for _, b := range c.brokers {
		if b.lost != nil && !c.named[b.id] {
			c.named[b.id] = true
			c.Lost(fmt.Sprintf("Broker %d cannot be checked: %v. It erases its replicas when it is back, before it serves them.", b.id, b.lost))
		}
	}
}

func (c *Cluster) pauses() bool { return !c.Pause.IsZero() && time.Now().After(c.Pause) }

// A Refusal is a broker's error code with its own words.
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
	for range 2 { // the first connection may be from before a restart
		if answer, err = c.Ask(ctx, b.description, body); err == nil {
			break
		}
	}
	if err != nil && ctx.Err() != nil {
		return a, errDown
	} else if err != nil {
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
	if q.Scan = rand.Text(); c.Resume != nil && c.Resume.Scan != "" {
		maps.Copy(results, c.Resume.Answers)
		q.Scan, c.Resume = c.Resume.Scan, nil
	}
	defer c.Progress("")
	for {
		answers, err := c.askAll(ctx, q, results)
		if err != nil {
			return nil, err
		}
		maps.Copy(results, answers)
		done, read := true, int64(0)
		for _, b := range c.brokers {
			if read += results[b.id].Bytes; b.lost == nil && !results[b.id].Done {
				done = false
			}
		}
		switch progress := "Scanned " + units.FormatSize(read); {
		case done:
			return results, nil
		case time.Now().After(deadline):
			return nil, ErrScanTimeout
		case c.pauses():
			return nil, &Unfinished{progress, q.Scan, results, c.retry}
		default:
			c.Progress(progress)
		}
	}
}

// askAll asks the brokers that are not lost, and loses those that fail. A Refusal is returned if retrying cannot help.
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

// askUnlessFenced asks all the brokers at once. It cancels the questions to those that get fenced, since a paused or cut-off broker
// never answers.
func askUnlessFenced[T any](
	ctx context.Context, c *Cluster, brokers []int32, ask func(context.Context, int32) (T, error),
) []scatter.Answer[int32, T] {
	contexts, cancels := map[int32]context.Context{}, map[int32]context.CancelFunc{}
	for _, id := range brokers {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		contexts[id], cancels[id] = ctx, cancel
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
		if resp, err := c.Describe(ctx); err == nil { // otherwise the requests time out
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
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}, ValidateOnly: validateOnly}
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
