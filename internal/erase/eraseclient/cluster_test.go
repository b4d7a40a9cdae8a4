package eraseclient

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/testing/must"
)

// slowBrokers have one partition each. Broker n needs n questions to finish a scan, and forgets it afterwards.
type slowBrokers struct {
	Client
	asked [3]map[string]int
}

func (*slowBrokers) Describe(context.Context) (*kmsg.DescribeClusterResponse, error) {
	return &kmsg.DescribeClusterResponse{Brokers: []kmsg.DescribeClusterResponseBroker{{NodeID: 0}, {NodeID: 1}, {NodeID: 2}}}, nil
}

func (*slowBrokers) Topic(context.Context, string) (*kmsg.MetadataResponseTopic, error) {
	return &kmsg.MetadataResponseTopic{Partitions: []kmsg.MetadataResponseTopicPartition{{Partition: 0}, {Partition: 1}, {Partition: 2}}}, nil
}

func (s *slowBrokers) Ask(_ context.Context, to kmsg.DescribeClusterResponseBroker, body []byte) ([]byte, error) {
	var q erase.Query
	var a erase.Answer
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, err
	}
	if q.Op == erase.OpState {
		return json.Marshal(erase.Answer{Requests: []erase.Summary{{ID: "r"}}})
	}
	if s.asked[to.NodeID][q.Scan]++; s.asked[to.NodeID][q.Scan] == int(to.NodeID)+1 {
		a.Done, a.Copies = true, []erase.Copy{{Partition: to.NodeID, Place: erase.PlaceReplica, Leader: true, Records: 7}}
	}
	return json.Marshal(a)
}

// resume calls step as a page does, with a new Cluster each time, and returns the number of calls.
func resume(t *testing.T, step func(*Cluster) error) (calls int) {
	brokers := &slowBrokers{asked: [3]map[string]int{{}, {}, {}}}
	o := Options{Client: brokers, Pause: time.Unix(1, 0), Progress: func(string) {}}
	for calls = 1; calls < 20; calls++ {
		c, err := Connect(t.Context(), o)
		must.Succeed(t, err)
		err = step(c)
		paused, ok := errors.AsType[*Unfinished](err)
		if !ok {
			must.Succeed(t, err)
			break
		}
		text, err := json.Marshal(paused)
		must.Succeed(t, err)
		o.Resume = nil
		must.Succeed(t, json.Unmarshal(text, &o.Resume))
	}
	return calls
}

func TestAPausedCountGoesOn(t *testing.T) {
	var counted map[int32]erase.Copy
	calls := resume(t, func(c *Cluster) (err error) {
		counted, _, err = c.Count(t.Context(), &erasedkeys.Request{}, time.Now().Add(time.Hour))
		return err
	})
	if calls != 3 || len(counted) != 3 {
		t.Errorf("%d calls counted %v", calls, counted)
	}
}

func TestAPausedReportScansAtMostTwice(t *testing.T) {
	var r *Report
	calls := resume(t, func(c *Cluster) (err error) {
		r, err = c.Report(t.Context(), []erase.Summary{{ID: "r"}}, time.Now().Add(time.Hour))
		return err
	})
	if calls != 5 || r == nil || r.Erased || len(r.Copies) != 3 {
		t.Errorf("%d calls reported %+v", calls, r)
	}
}

// verifying is one broker, whose scan of a deleted topic finds the given copy.
type verifying struct {
	Client
	found erase.Copy
}

func (verifying) TopicNames(context.Context) ([]string, error) { return nil, nil }

func (verifying) Describe(context.Context) (*kmsg.DescribeClusterResponse, error) {
	return &kmsg.DescribeClusterResponse{Brokers: []kmsg.DescribeClusterResponseBroker{{NodeID: 1}}}, nil
}

func (v verifying) Ask(context.Context, kmsg.DescribeClusterResponseBroker, []byte) ([]byte, error) {
	if v.found.Place == "" {
		return nil, errors.New("connection refused")
	}
	done := erase.Progress{Done: true, Copies: []erase.Copy{v.found}}
	return json.Marshal(erase.Answer{Requests: []erase.Summary{{ID: "r"}}, Progress: done})
}

func TestWhatWasNotSearchedIsNotErased(t *testing.T) {
	for name, found := range map[string]erase.Copy{
		"searched":          {Place: "t-0.1-stray", Whole: true},
		"silent broker":     {},
		"offline directory": {Partition: -1, Place: erase.PlaceLogDirs, Error: "offline"},
		"unreadable stray":  {Place: "t-0.1-stray", Whole: true, Error: "input/output error"},
		"older release":     {Place: "t-0.1-stray"},
	} {
		c, err := Connect(t.Context(), Options{Client: verifying{found: found}, Progress: func(string) {}})
		must.Succeed(t, err)
		r, err := c.Report(t.Context(), []erase.Summary{{ID: "r", TopicDeleted: true}}, time.Now().Add(time.Hour))
		must.Succeed(t, err)
		if r.Erased != (name == "searched") {
			t.Errorf("%s: the report is %+v", name, r)
		}
	}
}
