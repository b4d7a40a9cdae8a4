package erase

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/sorting"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/client"
	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/replica/erase"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A cluster is the brokers of one command.
type cluster struct {
	*client.Admin
	env  command.Env
	pool *peer.Pool
	id   string
	// brokers are all that are registered, by id.
	brokers []*broker
	named   map[int32]bool // by sayLost
}

// A broker that is lost is not asked again, until the next refresh.
type broker struct {
	id      int32
	address string
	lost    error
}

const (
	ofBrokers = 1 // the endpoint type of DescribeCluster
	// answerWait is a little more than a broker holds a question about a running scan.
	answerWait = 1500 * time.Millisecond
)

var errDown = errors.New("it is down")

func connect(env command.Env, a *client.Admin) (*cluster, error) {
	pool, _, err := a.Peers()
	if err != nil {
		return nil, err
	}
	a.AvoidSilentBrokers()
	c := &cluster{Admin: a, env: env, pool: pool, named: map[int32]bool{}}
	if err := c.refresh(); err != nil {
		pool.Close()
		return nil, err
	}
	return c, nil
}

func (c *cluster) refresh() error {
	resp, err := c.DescribeCluster(ofBrokers, true)
	if err != nil {
		return client.Plain(err)
	}
	c.id, c.brokers = resp.ClusterID, nil
	for _, b := range resp.Brokers {
		added := &broker{id: b.NodeID, address: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))}
		if c.brokers = append(c.brokers, added); b.IsFenced {
			added.lost = errDown
		}
	}
	sorting.SortFunc(c.brokers, func(a, b *broker) int { return cmp.Compare(a.id, b.id) })
	return nil
}

// A refusal is a broker's error code with its own words.
type refusal struct {
	text string
	code error
}

func (r refusal) Error() string { return r.text }
func (r refusal) Unwrap() error { return r.code }

func (c *cluster) ask(ctx context.Context, b *broker, q erase.Query) (a erase.Answer, _ error) {
	body, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	var resp kmsg.Response
	for range 2 { // the first connection may be from before a restart
		if resp, err = c.pool.Request(ctx, b.address, &peer.Private{APIKey: peer.EraseKey, Body: body}); err == nil {
			break
		}
	}
	if err != nil && ctx.Err() != nil {
		return a, errDown
	} else if err != nil {
		return a, fmt.Errorf("it does not answer, or runs Apache Kafka or an older Quire (%v)", err)
	}
	if err := json.Unmarshal(resp.(*peer.Private).Body, &a); err != nil {
		return a, err
	}
	if code := kerr.ErrorForCode(a.Code); code != nil {
		return a, refusal{a.Message, code}
	}
	return a, nil
}

// askAll asks the brokers that are not lost, and loses those that fail. A refusal is returned if retrying cannot help.
func (c *cluster) askAll(q erase.Query, skip map[int32]erase.Answer) (map[int32]erase.Answer, error) {
	answers, errs := make([]erase.Answer, len(c.brokers)), make([]error, len(c.brokers))
	asked := slices.DeleteFunc(slices.Clone(c.brokers), func(b *broker) bool { return b.lost != nil || skip[b.id].Done })
	var wait sync.WaitGroup
	cancels := map[int32]context.CancelFunc{}
	for i, b := range asked {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		cancels[b.id] = cancel
		wait.Go(func() { answers[i], errs[i] = c.ask(ctx, b, q) })
	}
	c.awaitUnlessFenced(&wait, cancels)
	byID := map[int32]erase.Answer{}
	for i, b := range asked {
		switch _, refused := errors.AsType[refusal](errs[i]); {
		case errs[i] == nil || errors.Is(errs[i], kerr.UnknownTopicID) && q.Op == erase.OpState: // its metadata is behind
			byID[b.id] = answers[i]
		case refused:
			return nil, fmt.Errorf("broker %d: %w", b.id, errs[i])
		default:
			b.lost = errs[i]
		}
	}
	return byID, nil
}

// awaitUnlessFenced waits for requests. It cancels those to brokers that get fenced, since a paused or cut-off broker never answers.
func (c *cluster) awaitUnlessFenced(requests *sync.WaitGroup, cancels map[int32]context.CancelFunc) {
	done := make(chan struct{})
	go func() {
		requests.Wait()
		close(done)
	}()
	for {
		select {
		case <-done:
			return
		case <-time.After(answerWait):
		}
		if resp, err := c.DescribeCluster(ofBrokers, true); err == nil { // otherwise the requests time out
			for _, b := range resp.Brokers {
				if cancel := cancels[b.NodeID]; b.IsFenced && cancel != nil {
					cancel()
				}
			}
		}
	}
}

// scan runs a scan on all brokers, and returns the results of those that finished it.
func (c *cluster) scan(q erase.Query, deadline time.Time) (map[int32]erase.Answer, error) {
	q.Scan = rand.Text()
	progress, results := newStatusLine(c.env), map[int32]erase.Answer{}
	defer progress.clear()
	for {
		answers, err := c.askAll(q, results)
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
		if done {
			return results, nil
		} else if time.Now().After(deadline) {
			return nil, errors.New("the scan did not end within --timeout")
		}
		progress.show("Scanned " + units.FormatSize(read))
	}
}

// A statusLine is one line on a terminal that is written over.
type statusLine struct {
	out   io.Writer // nil unless it is a terminal
	shown bool
}

func newStatusLine(env command.Env) *statusLine {
	if command.IsTerminal(env.Stderr) {
		return &statusLine{out: env.Stderr}
	}
	return &statusLine{}
}

func (s *statusLine) show(text string) {
	if s.out != nil {
		fmt.Fprint(s.out, "\r\x1b[K"+text)
		s.shown = text != ""
	}
}

func (s *statusLine) clear() {
	if s.shown {
		s.show("")
	}
}

// list returns the requests that any broker knows, oldest first.
func (c *cluster) list() (all []erase.Summary, _ error) {
	answers, err := c.askAll(erase.Query{Op: erase.OpList}, nil)
	if err == nil && len(answers) == 0 && len(c.brokers) > 0 {
		err = fmt.Errorf("broker %d: %w", c.brokers[0].id, c.brokers[0].lost)
	}
	for _, a := range answers {
		all = append(all, a.Requests...)
	}
	sorting.SortFunc(all, func(a, b erase.Summary) int { return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.ID, b.ID)) })
	return slices.CompactFunc(all, func(a, b erase.Summary) bool { return a.ID == b.ID }), err
}

// change sends the configs that add or remove a request.
func (c *cluster) change(topic string, configs map[string]string, validateOnly bool) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}
	for name, value := range configs {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}, ValidateOnly: validateOnly}
	resp, err := client.Call[*kmsg.IncrementalAlterConfigsResponse](c.Admin, "incrementalAlterConfigs", req)
	if err != nil {
		return client.Plain(err)
	}
	for _, r := range resp.Resources {
		switch code := kerr.ErrorForCode(r.ErrorCode); {
		case code == kerr.InvalidConfig:
			return errors.New("the active controller runs Apache Kafka or an older Quire, which cannot erase")
		case code != nil:
			return refusal{command.Printable(*cmp.Or(r.ErrorMessage, new(code.Error()))), code}
		}
	}
	return nil
}
