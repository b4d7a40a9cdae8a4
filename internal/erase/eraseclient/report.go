package eraseclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase"
)

// A Report is what a scan found of a topic's erased keys.
type Report struct {
	Topic    string        `json:"topic"`
	Deleted  bool          `json:"deleted"`
	Replaced bool          `json:"replaced"`        // another topic has the name now, and was not scanned
	Found    *int64        `json:"found,omitempty"` // the records before the erasure, if all partitions were counted
	Requests []RequestInfo `json:"requests"`
	Copies   []Copy        `json:"copies"`
	Erased   bool          `json:"erased"`
}

// A RequestInfo is a request that a Report covers.
type RequestInfo struct {
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
	Keys int       `json:"keys"`
}

// A Copy is one place that may hold records.
type Copy struct {
	Partition *int32 `json:"partition"` // null for a whole broker
	Broker    int32  `json:"broker"`
	Place     string `json:"place"`
	Records   *int64 `json:"records"` // null if it was not scanned
	Problem   string `json:"problem,omitempty"`
}

// Clean reports whether the place was scanned, and has no record.
func (c Copy) Clean() bool { return c.Records != nil && *c.Records == 0 && c.Problem == "" }

type replicaID struct{ broker, partition int32 }

// await waits until the brokers that are up have carried out the requests. It returns why replicas have not.
func (c *Cluster) await(ctx context.Context, requests []erase.Summary, deadline time.Time) (problems map[replicaID]string, err error) {
	working := time.Now()
	defer c.Progress("")
	err = client.Retry{Every: pollPause}.Do(ctx, func() error {
		answers, err := c.askAll(ctx, erase.Query{Op: erase.OpState, TopicID: requests[0].TopicID}, nil)
		if err != nil {
			return err
		}
		problems = map[replicaID]string{}
		busy := false
		for id, a := range answers {
			if slices.ContainsFunc(requests, func(r erase.Summary) bool {
				return !slices.ContainsFunc(a.Requests, func(known erase.Summary) bool { return known.ID == r.ID })
			}) {
				problems[replicaID{id, -1}] = "it has not received the request: check its connection to the controllers"
			}
			for _, r := range a.Replicas {
				if !r.Pending {
					continue
				}
				if problems[replicaID{id, r.Partition}] = cmp.Or(r.Error, "it is still erasing"); r.Error == "" {
					working, busy = time.Now(), true
				}
			}
		}
		if len(problems) == 0 || time.Since(working) > failureGrace || time.Now().After(deadline) {
			return nil
		}
		progress := "Erasing: " + units.Count(int64(len(problems)), "replica") + " left"
		if c.Progress(progress); c.pauses() && busy {
			paused := Unfinished{Retry: c.retry}
			if c.Resume != nil {
				paused = *c.Resume
			}
			paused.Progress = progress
			return &paused
		}
		return client.Transient(errors.New(progress))
	})
	return problems, err
}

// Report waits for the requests of one topic, and then scans. keeps I2
func (c *Cluster) Report(ctx context.Context, requests []erase.Summary, deadline time.Time) (r *Report, err error) {
	// A second try follows a leader election, a reassignment, or a finding that makes a replica erase again.
	for ; ; c.retry = true {
		again := false
		if r, again, err = c.reportOnce(ctx, requests, deadline); err != nil || r.Erased || !again || c.retry {
			c.retry = false
			return r, err
		}
	}
}

func (c *Cluster) reportOnce(ctx context.Context, requests []erase.Summary, deadline time.Time) (_ *Report, again bool, _ error) {
	first := requests[0]
	r := &Report{Topic: first.Topic, Deleted: first.TopicDeleted, Copies: []Copy{}}
	for _, request := range requests {
		r.Requests = append(r.Requests, RequestInfo{request.ID, time.UnixMilli(request.Time).UTC(), request.Keys})
	}
	problems, err := c.await(ctx, requests, deadline)
	if err != nil {
		return nil, false, err
	}
	answers, err := c.scan(ctx, erase.Query{Op: erase.OpVerify, TopicID: first.TopicID}, deadline)
	if err != nil {
		return nil, false, err
	}
	again, scanned, led := len(problems) == 0, map[replicaID]bool{}, map[int32]bool{}
	for _, b := range c.brokers {
		if problem := problems[replicaID{b.id, -1}]; b.lost != nil || problem != "" {
			if again = false; b.lost != nil {
				problem = b.lost.Error()
			}
			r.Copies = append(r.Copies, Copy{Broker: b.id, Place: "broker", Problem: problem})
			continue
		}
		for _, found := range answers[b.id].Copies {
			row := Copy{Broker: b.id, Place: found.Place, Problem: found.Error}
			if found.Partition >= 0 {
				row.Partition = &found.Partition
			}
			if found.Partition >= 0 && (found.Error == "" || found.Records > 0) { // a scan that failed has not found zero records
				row.Records = &found.Records
			}
			switch id := (replicaID{b.id, found.Partition}); {
			case found.Place == erase.PlaceReplica || found.Place == erase.PlaceRemote:
				if scanned[id], led[id.partition] = true, led[id.partition] || found.Leader; found.Records > 0 {
					row.Problem = cmp.Or(problems[id], row.Problem)
				}
			case found.Records > 0 && problems[id] != "" && strings.HasSuffix(found.Place, "-future"):
				row.Problem = "the replica is moving to this directory, and erases when it has arrived"
			case found.Records > 0, found.Error != "" && strings.HasSuffix(found.Place, "-stray"): // nothing repairs a stray
				row.Problem = "this directory is no longer a replica: remove it with quire erase strays"
			case strings.HasSuffix(found.Place, "-stray") && !found.Whole:
				row.Records, row.Problem = nil, "its broker runs an older Quire, which searches only a part of it: upgrade the broker"
			}
			r.Copies = append(r.Copies, row)
		}
	}
	if r.Deleted {
		var names []string
		names, err = c.TopicNames(ctx)
		r.Replaced = slices.Contains(names, r.Topic)
	} else {
		err = c.addUnscanned(ctx, r, first.TopicID, scanned, led)
	}
	if err != nil {
		return nil, false, err
	}
	slices.SortStableFunc(r.Copies, func(a, b Copy) int {
		return cmp.Compare(*cmp.Or(a.Partition, new(int32(-1))), *cmp.Or(b.Partition, new(int32(-1))))
	})
	r.Erased = !slices.ContainsFunc(r.Copies, func(c Copy) bool { return !c.Clean() })
	return r, again, nil
}

// addUnscanned adds the replicas that no broker scanned, and the partitions whose remote segments no leader looked for.
func (c *Cluster) addUnscanned(ctx context.Context, r *Report, topicID [16]byte, scanned map[replicaID]bool, led map[int32]bool) error {
	t, err := c.Topic(ctx, r.Topic)
	if err != nil {
		return err
	} else if t.TopicID != topicID {
		return Refusal{fmt.Sprintf("topic %s was deleted meanwhile", r.Topic), kerr.UnknownTopicID}
	}
	for _, p := range t.Partitions {
		for _, id := range p.Replicas {
			if !scanned[replicaID{id, p.Partition}] {
				r.Copies = append(r.Copies, Copy{Partition: &p.Partition, Broker: id, Place: erase.PlaceReplica, Problem: "its broker did not scan it"})
			}
		}
		if !led[p.Partition] {
			r.Copies = append(r.Copies, Copy{Partition: &p.Partition, Broker: -1, Place: erase.PlaceRemote, Problem: "the partition has no leader to look there"})
		}
	}
	return nil
}
