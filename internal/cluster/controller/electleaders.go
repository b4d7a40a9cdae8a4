package controller

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/private"
)

// Kinds of an election that a client asks for.
const (
	electPreferred = 0
	electUnclean   = 1
)

// ElectLeaders has partitions led by the first of their replicas, or by the best live log. Of all partitions (null topics) those that need no
// election are not named in the answer.
func (c *Controller) ElectLeaders(ctx context.Context, r *kmsg.ElectLeadersRequest) *kmsg.ElectLeadersResponse {
	resp := r.ResponseKind().(*kmsg.ElectLeadersResponse)
	kind := r.ElectionType
	if r.Version == 0 {
		kind = electPreferred
	}
	if kind != electPreferred && kind != electUnclean {
		resp.ErrorCode = kerr.InvalidRequest.Code
		return resp
	}
	policy := logelection.Careful
	if kind == electUnclean {
		policy = uncleanPolicy(r)
		c.awaitAnswers(ctx)
	}
	err := c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		e := c.election(d.img)
		var recs []kmeta.Record
		if r.Topics == nil {
			for t := range d.img.Topics() {
				out := kmsg.NewElectLeadersResponseTopic()
				out.Topic = t.Name
				for n := range t.Partitions {
					rec, err := e.asked(t, int32(n), policy)
					if err != nil && err.code == kerr.ElectionNotNeeded.Code {
						continue
					}
					recs = appendElection(recs, &out, int32(n), rec, err)
				}
				if len(out.Partitions) > 0 {
					resp.Topics = append(resp.Topics, out)
				}
			}
			return recs, nil
		}
		done := map[string]map[int32]bool{}
		for _, in := range r.Topics {
			out := kmsg.NewElectLeadersResponseTopic()
			out.Topic = in.Topic
			if done[in.Topic] == nil {
				done[in.Topic] = map[int32]bool{}
			}
			for _, n := range in.Partitions {
				if done[in.Topic][n] {
					continue // it has its answer
				}
				done[in.Topic][n] = true
				t := d.img.Topic(in.Topic)
				if t == nil {
					recs = appendElection(recs, &out, n, nil, refuse(kerr.UnknownTopicOrPartition, "No such topic as "+in.Topic))
					continue
				}
				rec, err := e.asked(t, n, policy)
				recs = appendElection(recs, &out, n, rec, err)
			}
			resp.Topics = append(resp.Topics, out)
		}
		return recs, nil
	})
	if err != nil {
		code, message := answer(err)
		resp.ErrorCode, resp.Topics = code, nil
		for _, in := range r.Topics { // version 0 has no top-level error code
			out := kmsg.ElectLeadersResponseTopic{Topic: in.Topic}
			for _, n := range in.Partitions {
				out.Partitions = append(out.Partitions, kmsg.ElectLeadersResponseTopicPartition{Partition: n, ErrorCode: code, ErrorMessage: message})
			}
			resp.Topics = append(resp.Topics, out)
		}
	}
	return resp
}

func uncleanPolicy(r *kmsg.ElectLeadersRequest) logelection.Policy {
	policy := logelection.Unclean
	r.UnknownTags.Each(func(tag uint32, _ []byte) {
		if tag == private.ForceTag {
			policy = logelection.Forced
		}
	})
	return policy
}

// awaitAnswers gives the running brokers time to describe their logs, as a new controller has no answers yet.
func (c *Controller) awaitAnswers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, logelection.AnswerWait)
	defer cancel()
	due := func(v logelection.Election) bool { return !v.AnswersOverdue && v.AnswersDue() }
	for c.active() && slices.ContainsFunc(c.openElections(&logelection.Query{Limit: math.MaxInt}).Elections, due) {
		if !timing.Sleep(ctx, 100*time.Millisecond) {
			return
		}
	}
}

func appendElection(recs []kmeta.Record, out *kmsg.ElectLeadersResponseTopic, n int32, rec *kmeta.PartitionChangeRecord, err *refusal) []kmeta.Record {
	p := kmsg.NewElectLeadersResponseTopicPartition()
	p.Partition = n
	if err != nil {
		p.ErrorCode, p.ErrorMessage = answer(err)
	} else {
		recs = append(recs, rec)
	}
	out.Partitions = append(out.Partitions, p)
	return recs
}

// asked decides an election that a client asked for. With the policy Careful, it is that of the preferred replica.
func (e *election) asked(t *metadata.Topic, n int32, policy logelection.Policy) (*kmeta.PartitionChangeRecord, *refusal) {
	if n < 0 || int(n) >= len(t.Partitions) {
		return nil, refuse(kerr.UnknownTopicOrPartition, fmt.Sprintf("No such partition as %s-%d", t.Name, n))
	}
	p := t.Partitions[n]
	preferred := policy == logelection.Careful
	if (preferred && p.Leader == p.Replicas[0]) || (!preferred && p.Leader >= 0) {
		return nil, refuse(kerr.ElectionNotNeeded, "Leader election not needed for topic partition.")
	}
	ch := e.change(t, n)
	ch.preferred, ch.policy, ch.asked = preferred, policy, true
	switch rec := ch.record(); {
	case preferred && (rec == nil || rec.Leader != p.Replicas[0]):
		return nil, refuse(kerr.PreferredLeaderNotAvailable, "The preferred leader was not available.")
	case rec == nil || rec.Leader < 0:
		return nil, refuse(kerr.EligibleLeadersNotAvailable, "Eligible topic partition leaders are not available.")
	default:
		return rec, nil
	}
}
