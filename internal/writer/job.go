package writer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
)

// These are the last versions in which the client adds the partitions to its transaction. Every broker serves them.
const (
	produceVersionMax       = 11
	addPartitionsVersionMax = 3
	offsetCommitVersionMax  = 4
	endVersionMax           = 4
)

// progressBytesMax is the default of offset.metadata.max.bytes. Longer progress goes on in the metadata of the next partition.
const progressBytesMax = 4096

// The kinds of coordinator.
const (
	ofGroup       = 0
	ofTransaction = 1
)

// A job is the transactions of a Writer.
type job struct {
	name     string
	sender   *sender
	progress string
	parts    int            // the partitions that hold the progress
	added    map[int32]bool // to the open transaction; nil if none is open
}

// Progress returns what the last Commit of the job was given, in this run or an earlier one. It is "" if there was none.
func (w *Writer) Progress() string { return w.job.progress }

// Commit flushes, and then makes the records so far visible together with a text that says how far the job has come.
// The text is ASCII, with at most 4,096 bytes for each partition of the topic. A transaction that stays open for a minute is aborted.
// Commit also works after a refusal has ended the writing, if Result has nothing Beyond or Doubtful. keeps I8
func (w *Writer) Commit(ctx context.Context, progress string) error {
	stopped := w.err != nil
	if err := w.Flush(ctx); err != nil {
		_, isRefusal := errors.AsType[*Refusal](err)
		if !stopped || !isRefusal || len(w.result.Beyond)+len(w.result.Doubtful) > 0 {
			return err
		}
	}
	if w.o.DryRun {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, w.o.Patience)
	defer cancel()
	if err := w.job.commit(ctx, progress); err != nil {
		w.err = fmt.Errorf("committing the records: %w", err)
		return w.err
	}
	return nil
}

// Close aborts what a Job has not committed, so that readers of the topic need not wait for that. Other Writers need no Close.
// It works after the end of ctx.
func (w *Writer) Close(ctx context.Context) error {
	if w.job == nil || w.job.added == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(w.o.Patience, replicationTimeout))
	defer cancel()
	if err := w.job.end(ctx, false); err != nil && !isFenced(err) {
		return fmt.Errorf("aborting the open transaction: %w", err)
	}
	return nil
}

// open ends the transaction of an earlier run, and then reads the progress.
func (j *job) open(ctx context.Context, dryRun bool) error {
	if !dryRun {
		j.sender.transactionalID = &j.name
		if err := j.sender.requestID(ctx); err != nil {
			return err
		}
	}
	t := j.sender.topic
	asked := kmsg.OffsetFetchRequestGroupTopic{Topic: t.name, TopicID: t.id}
	for partition := range int32(t.partitions) {
		asked.Partitions = append(asked.Partitions, partition)
	}
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group, group.Topics = j.name, []kmsg.OffsetFetchRequestGroupTopic{asked}
	req := &kmsg.OffsetFetchRequest{RequireStable: !dryRun, Groups: []kmsg.OffsetFetchRequestGroup{group}}
	err := repeat(ctx, func() error {
		resp, err := client.Call[*kmsg.OffsetFetchResponse](ctx, j.sender.logs.Admin, "listConsumerGroupOffsets", req)
		if err != nil {
			return err
		}
		if len(resp.Groups) != 1 {
			return client.Transientf("the coordinator has not answered for the group")
		}
		return j.readProgress(resp.Groups[0])
	})
	if err != nil {
		return fmt.Errorf("reading the progress in group %s: %w", j.name, client.Needs(err, "Read on that group"))
	}
	return nil
}

func (j *job) readProgress(g kmsg.OffsetFetchResponseGroup) error {
	parts := make([]string, j.sender.topic.partitions)
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			if err := client.BrokerError(p.ErrorCode, nil); err != nil {
				return err
			}
			if p.Metadata != nil && p.Partition >= 0 && int(p.Partition) < len(parts) {
				parts[p.Partition] = *p.Metadata
			}
		}
	}
	j.progress = strings.Join(parts, "")
	j.parts = (len(j.progress) + progressBytesMax - 1) / progressBytesMax
	return client.BrokerError(g.ErrorCode, nil)
}

func (j *job) addPartitions(ctx context.Context, queues []*queue) error {
	topic := kmsg.AddPartitionsToTxnRequestTopic{Topic: j.sender.topic.name}
	j.begin()
	for _, q := range queues {
		if !j.added[q.partition] {
			j.added[q.partition], topic.Partitions = true, append(topic.Partitions, q.partition)
		}
	}
	if len(topic.Partitions) == 0 {
		return nil
	}
	p := j.sender.producer
	req := &kmsg.AddPartitionsToTxnRequest{
		TransactionalID: j.name, ProducerID: p.id, ProducerEpoch: p.epoch, Topics: []kmsg.AddPartitionsToTxnRequestTopic{topic},
	}
	err := ask(ctx, j, ofTransaction, client.UpTo{Request: req, Version: addPartitionsVersionMax},
		func(resp *kmsg.AddPartitionsToTxnResponse) (code int16) {
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					if p.ErrorCode != kerr.OperationNotAttempted.Code {
						code = cmp.Or(code, p.ErrorCode)
					}
				}
			}
			return code
		})
	if err != nil {
		return j.sender.explain(err)
	}
	return nil
}

func (j *job) begin() {
	if j.added == nil {
		j.added = map[int32]bool{}
	}
}

func (j *job) commit(ctx context.Context, progress string) error {
	t, p := j.sender.topic, j.sender.producer
	parts := slices.Collect(slices.Chunk([]byte(progress), progressBytesMax))
	if len(parts) > t.partitions {
		return fmt.Errorf("the progress takes %d bytes, so topic %s needs at least %d partitions", len(progress), t.name, len(parts))
	}
	topic := kmsg.TxnOffsetCommitRequestTopic{Topic: t.name}
	for i := range max(len(parts), j.parts, 1) {
		part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		part.Partition, part.Offset, part.Metadata = int32(i), -1, new("") // without an offset, the group has no lag
		if i < len(parts) {
			part.Metadata = new(string(parts[i]))
		}
		topic.Partitions = append(topic.Partitions, part)
	}
	j.begin()
	add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: j.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: j.name}
	err := ask(ctx, j, ofTransaction, add, func(resp *kmsg.AddOffsetsToTxnResponse) int16 { return resp.ErrorCode })
	if err == nil {
		req := kmsg.NewPtrTxnOffsetCommitRequest()
		req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = j.name, j.name, p.id, p.epoch
		req.Topics = []kmsg.TxnOffsetCommitRequestTopic{topic}
		err = ask(ctx, j, ofGroup, client.UpTo{Request: req, Version: offsetCommitVersionMax}, firstCommitError)
	}
	if err == nil {
		err = j.end(ctx, true)
	}
	switch {
	case isFenced(err):
		return fenced(err)
	case err != nil:
		return client.Needs(err, "Read on group "+j.name+" and on topic "+t.name)
	}
	j.progress, j.parts = progress, len(parts)
	return nil
}

func firstCommitError(resp *kmsg.TxnOffsetCommitResponse) (code int16) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			code = cmp.Or(code, p.ErrorCode)
		}
	}
	return code
}

func (j *job) end(ctx context.Context, commit bool) error {
	p := j.sender.producer
	req := &kmsg.EndTxnRequest{TransactionalID: j.name, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit}
	err := ask(ctx, j, ofTransaction, client.UpTo{Request: req, Version: endVersionMax},
		func(resp *kmsg.EndTxnResponse) int16 { return resp.ErrorCode })
	if err == nil {
		j.added = nil
	}
	return err
}

// ask sends a request to one of the job's coordinators, until that has no error that may pass.
func ask[R kmsg.Response](ctx context.Context, j *job, kind int8, req kmsg.Request, codeOf func(R) int16) error {
	a := j.sender.logs.Admin
	return repeat(ctx, func() error {
		find := &kmsg.FindCoordinatorRequest{CoordinatorType: kind, CoordinatorKeys: []string{j.name}}
		found, err := client.Call[*kmsg.FindCoordinatorResponse](ctx, a, "findCoordinator", find)
		if err != nil {
			return err
		}
		broker, code := found.NodeID, found.ErrorCode
		if len(found.Coordinators) > 0 {
			broker, code = found.Coordinators[0].NodeID, found.Coordinators[0].ErrorCode
		}
		if code == 0 {
			resp, err := logs.Ask[R](ctx, a, broker, req)
			if err != nil {
				return err
			}
			code = codeOf(resp)
		}
		return client.BrokerError(code, nil)
	})
}

func isFenced(err error) bool {
	return client.Is(err, kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidTxnState, kerr.InvalidProducerIDMapping)
}

func fenced(err error) error {
	return client.NewError(err,
		"another run of the same job has started, or this one has paused for so long that its transaction was aborted")
}
