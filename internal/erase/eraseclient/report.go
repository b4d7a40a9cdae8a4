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
	Found    *int64        `json:"found,omitempty"` // the number of records before the erasure, if all partitions were counted
	Requests []RequestInfo `json:"requests"`
	Copies   []Copy        `json:"copies"`
	Erased   bool          `json:"erased"`
	// Unreached has a sentence for each copy that is known to be outside the cluster.
	Unreached []string `json:"unreached,omitempty"`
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

// A replicaID names a replica or, with the partition wholeBroker, a broker.
type replicaID struct{ broker, partition int32 }

const wholeBroker = -1

// awaitErasure waits until the live brokers have carried out the requests, or have made no progress for failureGrace.
// It returns the reason for each broker and replica that has not finished.
func (c *Cluster) awaitErasure(
	ctx context.Context, requests []erase.Summary, deadline time.Time,
) (problems map[replicaID]string, err error) {
	lastBusy := time.Now()
	defer c.Progress("")
	err = client.Retry{Every: pollPause}.Do(ctx, func() error {
		answers, err := c.askAll(ctx, erase.Query{Op: erase.OpState, TopicID: requests[0].TopicID}, nil)
		if err != nil {
			return err
		}
		var busy bool
		problems, busy = unfinishedReplicas(requests, answers)
		if busy {
			lastBusy = time.Now()
		}
		if len(problems) == 0 || time.Since(lastBusy) > failureGrace || time.Now().After(deadline) {
			return nil
		}
		progress := "Erasing: " + units.Count(int64(len(problems)), "replica") + " left"
		c.Progress(progress)
		if busy && c.mustPause() {
			paused := Unfinished{Retry: c.isRetry}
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

// unfinishedReplicas returns the reason for each broker and replica that has not carried out the requests.
// busy means that at least one replica is still erasing without an error.
func unfinishedReplicas(requests []erase.Summary, answers map[int32]erase.Answer) (problems map[replicaID]string, busy bool) {
	problems = map[replicaID]string{}
	for id, a := range answers {
		notReceived := func(r erase.Summary) bool {
			return !slices.ContainsFunc(a.Requests, func(known erase.Summary) bool { return known.ID == r.ID })
		}
		if slices.ContainsFunc(requests, notReceived) {
			problems[replicaID{id, wholeBroker}] = "it has not received the request: check its connection to the controllers"
		}
		for _, r := range a.Replicas {
			if !r.Pending {
				continue
			}
			problems[replicaID{id, r.Partition}] = cmp.Or(r.Error, "it is still erasing")
			if r.Error == "" {
				busy = true
			}
		}
	}
	return problems, busy
}

// Report waits until the brokers have carried out the requests of one topic, and then scans every copy of the topic. keeps I2
func (c *Cluster) Report(ctx context.Context, requests []erase.Summary, deadline time.Time) (*Report, error) {
	// A second attempt can succeed after a leader election, a reassignment, or a scan that made a replica erase again.
	for {
		r, worthRetrying, err := c.reportOnce(ctx, requests, deadline)
		tryAgain := err == nil && !r.Erased && worthRetrying && !c.isRetry
		c.isRetry = tryAgain
		if !tryAgain {
			return r, err
		}
	}
}

// reportOnce makes one attempt at a report. Another attempt is worth it if all brokers answered and had finished erasing.
func (c *Cluster) reportOnce(ctx context.Context, requests []erase.Summary, deadline time.Time) (_ *Report, worthRetrying bool, _ error) {
	first := requests[0]
	r := &Report{Topic: first.Topic, Deleted: first.TopicDeleted, Copies: []Copy{}}
	for _, request := range requests {
		r.Requests = append(r.Requests, RequestInfo{request.ID, time.UnixMilli(request.Time).UTC(), request.Keys})
	}
	problems, err := c.awaitErasure(ctx, requests, deadline)
	if err != nil {
		return nil, false, err
	}
	answers, err := c.scan(ctx, erase.Query{Op: erase.OpVerify, TopicID: first.TopicID}, deadline)
	if err != nil {
		return nil, false, err
	}

	worthRetrying = len(problems) == 0
	scanned := map[replicaID]bool{}
	leaderScanned := map[int32]bool{}
	for _, b := range c.brokers {
		problem := problems[replicaID{b.id, wholeBroker}]
		if b.lost != nil {
			problem = b.lost.Error()
		}
		if b.lost != nil || problem != "" {
			worthRetrying = false
			r.Copies = append(r.Copies, Copy{Broker: b.id, Place: "broker", Problem: problem})
			continue
		}
		if len(answers[b.id].Unreached) > len(r.Unreached) { // a broker may be behind, or run an older release
			r.Unreached = answers[b.id].Unreached
		}
		for _, found := range answers[b.id].Copies {
			id := replicaID{b.id, found.Partition}
			r.Copies = append(r.Copies, reportRow(b.id, found, problems[id]))
			if !isReplicaOrRemote(found) {
				continue
			}
			scanned[id] = true
			if found.Leader {
				leaderScanned[found.Partition] = true
			}
		}
	}

	if r.Deleted {
		var names []string
		names, err = c.TopicNames(ctx)
		r.Replaced = slices.Contains(names, r.Topic)
	} else {
		err = c.addUnscanned(ctx, r, first.TopicID, scanned, leaderScanned)
	}
	if err != nil {
		return nil, false, err
	}
	partitionOf := func(c Copy) int32 { return *cmp.Or(c.Partition, new(int32(wholeBroker))) }
	slices.SortStableFunc(r.Copies, func(a, b Copy) int { return cmp.Compare(partitionOf(a), partitionOf(b)) })
	r.Erased = !slices.ContainsFunc(r.Copies, func(c Copy) bool { return !c.Clean() })
	return r, worthRetrying, nil
}

func isReplicaOrRemote(found erase.Copy) bool {
	return found.Place == erase.PlaceReplica || found.Place == erase.PlaceRemote
}

// reportRow turns what a broker found in one place into a row of the report.
// unfinished says why the broker's replica of that partition has not finished erasing, and is empty if it has.
func reportRow(broker int32, found erase.Copy, unfinished string) Copy {
	row := Copy{Broker: broker, Place: found.Place, Problem: found.Error}
	hasRecords := found.Records > 0
	failed := found.Error != ""
	if found.Partition >= 0 {
		row.Partition = &found.Partition
		if hasRecords || !failed { // a failed scan that found nothing does not show that there are no records
			row.Records = &found.Records
		}
	}
	isStray := strings.HasSuffix(found.Place, "-stray")
	isFuture := strings.HasSuffix(found.Place, "-future")
	switch {
	case isReplicaOrRemote(found):
		if hasRecords {
			row.Problem = cmp.Or(unfinished, row.Problem)
		}
	case isFuture && hasRecords && unfinished != "":
		row.Problem = "the replica is moving to this directory, and erases when it has arrived"
	case hasRecords, isStray && failed: // no broker repairs a damaged stray directory
		row.Problem = "this directory is no longer a replica: remove it with quire erase strays"
	case isStray && !found.Whole:
		row.Records = nil
		row.Problem = "its broker runs an older Quire, which searches only a part of it: upgrade the broker"
	}
	return row
}

// addUnscanned adds the replicas that no broker scanned, and the partitions whose remote segments no leader looked for.
func (c *Cluster) addUnscanned(
	ctx context.Context, r *Report, topicID [16]byte, scanned map[replicaID]bool, leaderScanned map[int32]bool,
) error {
	t, err := c.Topic(ctx, r.Topic)
	if err != nil {
		return err
	}
	if t.TopicID != topicID {
		return Refusal{fmt.Sprintf("topic %s was deleted meanwhile", r.Topic), kerr.UnknownTopicID}
	}
	for _, p := range t.Partitions {
		for _, id := range p.Replicas {
			if !scanned[replicaID{id, p.Partition}] {
				r.Copies = append(r.Copies, Copy{
					Partition: &p.Partition, Broker: id, Place: erase.PlaceReplica, Problem: "its broker did not scan it",
				})
			}
		}
		if !leaderScanned[p.Partition] {
			r.Copies = append(r.Copies, Copy{
				Partition: &p.Partition, Broker: -1, Place: erase.PlaceRemote, Problem: "the partition has no leader to look there",
			})
		}
	}
	return nil
}
