package client

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// FindLeadersCall names the search for the leaders of a deletion in a timeout.
const FindLeadersCall = "topicMetadata"

const (
	// slowDeletion is how long the retry of some partitions waits for the leaders of the others.
	slowDeletion = 500 * time.Millisecond
	// deletionGrace lets a leader report the timeout of a deletion, before it counts as silent.
	deletionGrace = 5 * time.Second
)

// A Deletion is the outcome of deleting the records of one partition.
type Deletion struct {
	LowWatermark int64
	Err          error
	FromLeader   bool // the outcome is in a response of the partition's leader
}

// DeleteRecords deletes the records below each offset, where -1 is the high watermark, and returns an outcome for each partition.
// Until the API timeout, it asks again for the partitions whose leader is missing, has changed or has not answered.
//
// It does not let franz-go divide the request. Its retries include partitions that have succeeded, and -1 would then take newer records.
// keeps I9
func (a *Admin) DeleteRecords(caller context.Context, offsets map[TopicPartition]int64) map[TopicPartition]Deletion {
	timeout := TimeoutError{Call: "deleteRecords", After: a.APITimeout}
	ctx, cancel := context.WithTimeoutCause(caller, a.APITimeout, &timeout)
	defer cancel()
	d := deletions{
		admin: a, pending: maps.Clone(offsets), asked: map[TopicPartition]bool{},
		outcomes: map[TopicPartition]Deletion{}, answers: make(chan deletionAnswer),
	}
	Retry{}.Poll(ctx, func() bool {
		for leader, partitions := range d.findLeaders(ctx) {
			d.ask(ctx, leader, partitions)
		}
		d.collect(ctx)
		return len(d.pending) == 0
	})
	for p := range d.pending {
		own := timeout
		if last := d.outcomes[p].Err; last != nil {
			own.Last = last.Error()
		}
		d.outcomes[p] = Deletion{Err: cmp.Or[error](caller.Err(), &own)}
	}
	return d.outcomes
}

// deletions is a call of DeleteRecords in progress.
type deletions struct {
	admin    *Admin
	pending  map[TopicPartition]int64
	asked    map[TopicPartition]bool     // those of pending that are in a request
	outcomes map[TopicPartition]Deletion // for a pending partition, that of the last attempt
	answers  chan deletionAnswer
}

type deletionAnswer struct {
	partitions []TopicPartition
	resp       *kmsg.DeleteRecordsResponse
	err        error
}

func (d deletions) note(p TopicPartition, outcome Deletion, final bool) {
	d.outcomes[p] = outcome
	if final {
		delete(d.pending, p)
	}
}

// ask sends a request in a goroutine, which ends with ctx at the latest.
func (d deletions) ask(ctx context.Context, leader int32, partitions []TopicPartition) {
	for _, p := range partitions {
		d.asked[p] = true
	}
	req := d.request(partitions)
	go func() {
		waiting, cancel := context.WithTimeout(ctx, d.admin.reqTimeout+deletionGrace)
		defer cancel()
		resp, err := req.RequestWith(waiting, d.admin.Client.Broker(int(leader)))
		select {
		case d.answers <- deletionAnswer{partitions, resp, err}:
		case <-ctx.Done():
		}
	}()
}

// collect notes answers until none is missing, or slowDeletion has passed.
func (d deletions) collect(ctx context.Context) {
	slow := time.After(slowDeletion)
	for len(d.asked) > 0 {
		select {
		case answer := <-d.answers:
			d.noteAnswer(ctx, answer)
		case <-slow:
			return
		}
	}
}

func (d deletions) noteAnswer(ctx context.Context, answer deletionAnswer) {
	for _, p := range answer.partitions {
		delete(d.asked, p)
	}
	if answer.err != nil {
		refusal := loginFailure(ctx, d.admin.Client, answer.err)
		for _, p := range answer.partitions {
			d.note(p, Deletion{Err: cmp.Or[error](refusal, AsError(answer.err))}, refusal != nil || !MayPass(answer.err))
		}
		return
	}
	for _, t := range answer.resp.Topics {
		for _, p := range t.Partitions {
			moved := p.ErrorCode == kerr.NotLeaderForPartition.Code || p.ErrorCode == kerr.UnknownTopicOrPartition.Code
			d.note(TopicPartition{t.Topic, p.Partition}, Deletion{p.LowWatermark, BrokerError(p.ErrorCode, nil), true}, !moved)
		}
	}
}

// findLeaders groups the pending partitions that are in no request by leader, and notes why some have none.
func (d deletions) findLeaders(ctx context.Context) map[int32][]TopicPartition {
	pending := slices.DeleteFunc(slices.Collect(maps.Keys(d.pending)), func(p TopicPartition) bool { return d.asked[p] })
	if len(pending) == 0 {
		return nil
	}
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
