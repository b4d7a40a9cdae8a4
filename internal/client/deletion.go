package client

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/scatter"
)

// FindLeadersCall names the search for the leaders of a deletion in a timeout.
const FindLeadersCall = "topicMetadata"

// A Deletion is the outcome of deleting the records of one partition.
type Deletion struct {
	LowWatermark int64
	Err          error
}

// DeleteRecords deletes the records below each offset, where -1 is the high watermark, and returns an outcome for each partition.
// Until the API timeout, it asks again for the partitions whose leader is missing, has changed or has not answered.
//
// It does not let franz-go divide the request. Its retries include partitions that have succeeded, and -1 would then take newer records.
// keeps I9
func (a *Admin) DeleteRecords(ctx context.Context, offsets map[TopicPartition]int64) map[TopicPartition]Deletion {
	d := deletions{admin: a, pending: maps.Clone(offsets), outcomes: map[TopicPartition]Deletion{}, end: time.Now().Add(a.APITimeout)}
	Retry{Until: d.end}.Poll(ctx, func() bool {
		if len(d.pending) > 0 && time.Now().Before(d.end) {
			d.attempt(ctx)
		}
		return len(d.pending) == 0
	})
	for p := range d.pending {
		timeout := &TimeoutError{Call: "deleteRecords", After: a.APITimeout}
		if last := d.outcomes[p].Err; last != nil {
			timeout.Last = last.Error()
		}
		d.outcomes[p] = Deletion{Err: timeout}
	}
	return d.outcomes
}

// deletions is a call of DeleteRecords in progress.
type deletions struct {
	admin    *Admin
	pending  map[TopicPartition]int64
	outcomes map[TopicPartition]Deletion // for a pending partition, that of the last attempt
	end      time.Time
}

func (d deletions) note(p TopicPartition, outcome Deletion, final bool) {
	d.outcomes[p] = outcome
	if final {
		delete(d.pending, p)
	}
}

func (d deletions) attempt(ctx context.Context) {
	byLeader := d.findLeaders(ctx)
	ctx, cancel := context.WithDeadline(ctx, d.end)
	defer cancel()
	ask := func(leader int32) (*kmsg.DeleteRecordsResponse, error) {
		return d.request(byLeader[leader]).RequestWith(ctx, d.admin.Client.Broker(int(leader)))
	}
	for _, answer := range scatter.Ask(slices.Collect(maps.Keys(byLeader)), len(byLeader), ask).Gather() {
		if answer.Err != nil {
			for _, p := range byLeader[answer.From] {
				d.note(p, Deletion{Err: AsError(answer.Err)}, !MayPass(answer.Err))
			}
			continue
		}
		for _, t := range answer.Value.Topics {
			for _, p := range t.Partitions {
				moved := p.ErrorCode == kerr.NotLeaderForPartition.Code || p.ErrorCode == kerr.UnknownTopicOrPartition.Code
				d.note(TopicPartition{t.Topic, p.Partition}, Deletion{p.LowWatermark, BrokerError(p.ErrorCode, nil)}, !moved)
			}
		}
	}
}

// findLeaders groups the pending partitions by leader, and notes why the others have none.
func (d deletions) findLeaders(ctx context.Context) map[int32][]TopicPartition {
	pending := slices.Collect(maps.Keys(d.pending))
	byTopic := maps.Collect(ByTopic(pending))
	resp, err := d.admin.Metadata(ctx, FindLeadersCall, slices.Collect(maps.Keys(byTopic)))
	if err != nil {
		for _, p := range pending {
			d.note(p, Deletion{Err: err}, true)
		}
		return nil
	}
	byLeader := map[int32][]TopicPartition{}
	for _, t := range resp.Topics {
		topic, leaders := *cmp.Or(t.Topic, new("")), map[int32]int32{}
		for _, p := range t.Partitions {
			leaders[p.Partition] = p.Leader
		}
		for _, number := range byTopic[topic] {
			p := TopicPartition{topic, number}
			switch leader, exists := leaders[number]; {
			case t.ErrorCode == kerr.LeaderNotAvailable.Code || (exists && leader < 0):
				d.note(p, Deletion{Err: BrokerError(kerr.LeaderNotAvailable.Code, nil)}, false)
			case !exists:
				d.note(p, Deletion{Err: BrokerError(cmp.Or(t.ErrorCode, kerr.UnknownTopicOrPartition.Code), nil)}, true)
			default:
				byLeader[leader] = append(byLeader[leader], p)
			}
		}
	}
	return byLeader
}

func (d deletions) request(partitions []TopicPartition) *kmsg.DeleteRecordsRequest {
	req := &kmsg.DeleteRecordsRequest{TimeoutMillis: d.admin.TimeoutMillis()}
	for topic, numbers := range ByTopic(partitions) {
		t := kmsg.DeleteRecordsRequestTopic{Topic: topic}
		for _, number := range numbers {
			offset := d.pending[TopicPartition{topic, number}]
			t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: number, Offset: offset})
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}
