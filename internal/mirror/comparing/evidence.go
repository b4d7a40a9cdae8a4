package comparing

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

// The evidence that a source still has the log that was copied is the copy's last batch. A truncation removes that first. Offsets and
// leader epochs are no evidence, because a log that was rolled back or recreated uses them again. keeps I2

// DigestsAtOnce bounds the batches whose digests are in memory.
const DigestsAtOnce = 250

// A digest describes a batch so that it can be compared after compaction or erasure has removed some of its records.
type digest struct {
	end, producer int64
	records       map[record.Offset]uint32
}

func DigestOf(e record.Entry) (*digest, error) {
	d := &digest{end: int64(e.LastOffset()) + 1, producer: unshifted(e.Batch().ProducerID()), records: map[record.Offset]uint32{}}
	var reader record.Reader
	if err := reader.ResetEntry(e, record.DefaultDecompressMax); err != nil {
		return nil, err
	}
	for reader.Next() {
		r := reader.Record()
		d.records[r.Offset] = crc32.Update(crc32.Update(uint32(r.Timestamp), crc32.IEEETable, r.Key), crc32.IEEETable, r.Value)
	}
	return d, reader.Err()
}

type logMatch int

const (
	NoEvidence logMatch = iota
	SameLog
	OtherLog
)

// Judge compares two batches. nil stands for one that is gone.
func Judge(source, copied *digest) (v logMatch) {
	switch {
	case source == nil || copied == nil:
		return NoEvidence
	case source.end != copied.end || source.producer != copied.producer:
		return OtherLog
	}
	for offset, sum := range source.records {
		if other, both := copied.records[offset]; both && other != sum {
			return OtherLog
		} else if both {
			v = SameLog
		}
	}
	return v
}

// A Probe reads the batch that has an offset.
type Probe struct {
	Log    transfer.Log
	Offset int64
	Done   bool
	Digest *digest // nil if no batch has the offset
	Err    error
}

// RunProbes completes probes with few requests. Those of the source get their batches as the target would have them.
func RunProbes(ctx context.Context, l *mirror.Link, s *mirror.Site, probes []*Probe) {
	isDone := func(p *Probe) bool { return p.Done }
	var work sync.WaitGroup
	for _, probes := range transfer.ByLeader(probes, func(p *Probe) string { return p.Log.Leader }) {
		work.Go(func() {
			var buffer []byte
			for size := int32(8 << 10); ; size = min(2*size, mirror.FetchBytes) {
				if probes = slices.DeleteFunc(probes, isDone); len(probes) == 0 {
					return
				}
				if err := probeOnce(ctx, l, s, probes, size, &buffer); err != nil {
					for _, p := range probes {
						p.Done, p.Err = true, s.Blame(err)
					}
				}
			}
		})
	}
	work.Wait()
}

func probeOnce(ctx context.Context, l *mirror.Link, s *mirror.Site, probes []*Probe, partitionBytes int32, buffer *[]byte) error {
	const readsToLogEnd = -2 // the replica id that also gets the batches above the high watermark
	var positions []client.FetchPosition
	asked := map[ResponseKey]*Probe{}
	for _, p := range probes {
		positions = append(positions, p.Log.Position(p.Offset))
		for _, key := range ResponseKeys(p.Log) {
			asked[key] = p
		}
	}
	req := client.NewFetch(mirror.FetchBytes, transfer.FetchWait, positions...)
	for _, t := range req.Topics {
		for i := range t.Partitions {
			t.Partitions[i].PartitionMaxBytes = partitionBytes
		}
	}
	cluster := s.Cluster
	if s == l.Target {
		cluster, req.ReplicaID, req.ReplicaState.ID = s.Quick, readsToLogEnd, readsToLogEnd
	}
	resp, err := cluster.Fetch(ctx, probes[0].Log.Leader, buffer, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			if p := asked[ResponseKey{t.Topic, t.TopicID, t.Partitions[i].Partition}]; p != nil {
				p.Err = s.Blame(p.read(&t.Partitions[i], s == l.Source))
			}
		}
	}
	if resp.ThrottleMillis == 0 && !slices.ContainsFunc(probes, func(p *Probe) bool { return p.Done }) {
		probes[0].Done = true // a broker sends at least one batch of the first partition that has any
	}
	return transfer.ObeyThrottle(ctx, time.Duration(resp.ThrottleMillis)*time.Millisecond)
}

func (p *Probe) read(r *kmsg.FetchResponseTopicPartition, prepare bool) error {
	e, err := record.FirstEntry(r.RecordBatches)
	p.Done = r.ErrorCode != 0 || !errors.Is(err, io.ErrUnexpectedEOF)
	if r.ErrorCode != 0 || !p.Done {
		return transfer.ResponseError(r.ErrorCode, nil, "reading %s", p.Log)
	}
	if err == nil {
		err = e.Check()
	}
	if err == nil && prepare {
		e, err = transfer.Prepare(e, 0)
	}
	if err == nil && int64(e.BaseOffset()) <= p.Offset {
		p.Digest, err = DigestOf(e)
	}
	return err
}

// JudgePartition compares the last batch of a copy with its source.
func JudgePartition(ctx context.Context, l *mirror.Link, p client.TopicPartition, source, target *client.View) (logMatch, error) {
	from, to, err := spans(ctx, l, p, source, target)
	if err != nil || to.End <= max(from.Start, to.Start) {
		return NoEvidence, err
	}
	if from.End < to.End {
		return OtherLog, nil
	}
	original, copied := &Probe{Log: from.Log, Offset: to.End - 1}, &Probe{Log: to.Log, Offset: to.End - 1}
	RunProbes(ctx, l, l.Source, []*Probe{original})
	RunProbes(ctx, l, l.Target, []*Probe{copied})
	return Judge(original.Digest, copied.Digest), cmp.Or(original.Err, copied.Err)
}

// IsStillSource reports whether a copy's source has not been recreated until now. Without topic ids, only the logs can tell.
func IsStillSource(ctx context.Context, l *mirror.Link, topic string, m private.Mirror) (bool, error) {
	source, err := l.Source.Quick.AnyBroker().View(ctx, topic)
	if err != nil || source.ClusterID != l.Source.ID || !mirror.IsSourceOf(source.Topics[topic], m) {
		return false, l.Source.Blame(err)
	}
	if m.TopicID != "" && m.TopicID == mirror.IDText(source.Topics[topic].TopicID) {
		return true, nil
	}
	target, err := l.Target.Quick.AnyBroker().View(ctx, topic)
	if err != nil {
		return false, l.Target.Blame(err)
	}
	recreated := false
	for _, p := range mirror.PartitionsOf(target, topic) {
		v, unjudged := JudgePartition(ctx, l, p, source, target)
		if v == SameLog {
			return true, nil
		}
		recreated, err = recreated || v == OtherLog, transfer.Worse(err, unjudged)
	}
	return !recreated && err == nil, err
}

// A ResponseKey is a partition as a fetch response names it, which depends on the version.
type ResponseKey struct {
	Topic     string
	ID        [16]byte
	Partition int32
}

func ResponseKeys(l transfer.Log) []ResponseKey {
	keys := []ResponseKey{{Topic: l.Topic, Partition: l.Partition}}
	if l.TopicID != [16]byte{} {
		keys = append(keys, ResponseKey{ID: l.TopicID, Partition: l.Partition})
	}
	return keys
}
