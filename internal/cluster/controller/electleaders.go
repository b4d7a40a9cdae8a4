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

// The election types of an ElectLeaders request.
const (
	electPreferred = 0
	electUnclean   = 1
)

// ElectLeaders elects the preferred replica of each partition or, in an unclean election, the running replica with the best log. A
// request with null topics covers all partitions, and its response omits those that need no election.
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
	err := c.writeHandingOver(ctx, func(d draft) ([]kmeta.Record, error) {
		var recs []kmeta.Record
		if r.Topics == nil {
			recs, resp.Topics = c.election(d.img).electAll(policy)
		} else {
			recs, resp.Topics = c.election(d.img).electListed(r.Topics, policy)
		}
		return recs, nil
	})
	if err != nil {
		code, message := codeAndMessage(err)
		resp.ErrorCode, resp.Topics = code, nil
		for _, in := range r.Topics { // version 0 has no top-level error code
			out := kmsg.ElectLeadersResponseTopic{Topic: in.Topic}
			for _, n := range in.Partitions {
				out.Partitions = append(out.Partitions, kmsg.ElectLeadersResponseTopicPartition{
					Partition: n, ErrorCode: code, ErrorMessage: message,
				})
			}
			resp.Topics = append(resp.Topics, out)
		}
	}
	return resp
}

// electAll holds an election for every partition that needs one.
func (e *election) electAll(policy logelection.Policy) (recs []kmeta.Record, results []kmsg.ElectLeadersResponseTopic) {
	for t := range e.img.Topics() {
		out := kmsg.NewElectLeadersResponseTopic()
		out.Topic = t.Name
		for n := range t.Partitions {
			rec, err := e.electOnRequest(t, int32(n), policy)
			if err != nil && err.code == kerr.ElectionNotNeeded.Code {
				continue
			}
			recs = appendElection(recs, &out, int32(n), rec, err)
		}
		if len(out.Partitions) > 0 {
			results = append(results, out)
		}
	}
	return recs, results
}

// electListed holds an election for each partition of a request. A partition that is listed twice gets one result.
func (e *election) electListed(
	topics []kmsg.ElectLeadersRequestTopic, policy logelection.Policy,
) (recs []kmeta.Record, results []kmsg.ElectLeadersResponseTopic) {
	done := map[string]map[int32]bool{}
	for _, in := range topics {
		out := kmsg.NewElectLeadersResponseTopic()
		out.Topic = in.Topic
		if done[in.Topic] == nil {
			done[in.Topic] = map[int32]bool{}
		}
		for _, n := range in.Partitions {
			if done[in.Topic][n] {
				continue
			}
			done[in.Topic][n] = true
			t := e.img.Topic(in.Topic)
			if t == nil {
				recs = appendElection(recs, &out, n, nil, refuse(kerr.UnknownTopicOrPartition, "No such topic as "+in.Topic))
				continue
			}
			rec, err := e.electOnRequest(t, n, policy)
			recs = appendElection(recs, &out, n, rec, err)
		}
		results = append(results, out)
	}
	return recs, results
}

func uncleanPolicy(r *kmsg.ElectLeadersRequest) logelection.Policy {
	if private.HasTag(&r.UnknownTags, private.ForceTag) {
		return logelection.Forced
	}
	return logelection.Unclean
}

// awaitAnswers gives the running brokers time to describe their logs, because a new controller has no descriptions yet.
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

func appendElection(
	recs []kmeta.Record, out *kmsg.ElectLeadersResponseTopic, n int32, rec *kmeta.PartitionChangeRecord, err *refusal,
) []kmeta.Record {
	p := kmsg.NewElectLeadersResponseTopicPartition()
	p.Partition = n
	if err != nil {
		p.ErrorCode, p.ErrorMessage = codeAndMessage(err)
	} else {
		recs = append(recs, rec)
	}
	out.Partitions = append(out.Partitions, p)
	return recs
}

// electOnRequest returns the record of an election that a client has requested. The policy Careful stands for a preferred election.
func (e *election) electOnRequest(t *metadata.Topic, n int32, policy logelection.Policy) (*kmeta.PartitionChangeRecord, *refusal) {
	if n < 0 || int(n) >= len(t.Partitions) {
		return nil, refuse(kerr.UnknownTopicOrPartition, fmt.Sprintf("No such partition as %s-%d", t.Name, n))
	}
	p := t.Partitions[n]
	preferred := policy == logelection.Careful
	if (preferred && p.Leader == p.Replicas[0]) || (!preferred && p.Leader >= 0) {
		return nil, refuse(kerr.ElectionNotNeeded, "Leader election not needed for topic partition.")
	}
	ch := e.change(t, n)
	ch.preferred, ch.policy, ch.requested = preferred, policy, true
	switch rec := ch.record(); {
	case preferred && slices.Contains(ch.successors.behind, p.Replicas[0]):
		return nil, refuse(kerr.PreferredLeaderNotAvailable,
			"The preferred leader lacks records that were acknowledged with acks=1, or a broker did not say whether it does. "+
				"Try again when it has caught up.")
	case preferred && (rec == nil || rec.Leader != p.Replicas[0]):
		return nil, refuse(kerr.PreferredLeaderNotAvailable, "The preferred leader was not available.")
	case rec == nil || rec.Leader < 0:
		return nil, refuse(kerr.EligibleLeadersNotAvailable, "Eligible topic partition leaders are not available.")
	default:
		return rec, nil
	}
}
