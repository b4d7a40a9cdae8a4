package mirror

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
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

// The evidence that a source still has the log that was copied is the copy's last batch. A truncation removes that first. Offsets and
// leader epochs are no evidence, because a log that was rolled back or recreated uses them again. keeps I2

// digestsAtOnce bounds the batches whose digests are in memory.
const digestsAtOnce = 250

// A digest describes a batch so that it can be compared after compaction or erasure has removed some of its records.
type digest struct {
	end, producer int64
	records       map[record.Offset]uint32
}

func digestOf(e record.Entry) (*digest, error) {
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
	noEvidence logMatch = iota
	sameLog
	otherLog
)

// judge compares two batches. nil stands for one that is gone.
func judge(source, copied *digest) (v logMatch) {
	switch {
	case source == nil || copied == nil:
		return noEvidence
	case source.end != copied.end || source.producer != copied.producer:
		return otherLog
	}
	for offset, sum := range source.records {
		if other, both := copied.records[offset]; both && other != sum {
			return otherLog
		} else if both {
			v = sameLog
		}
	}
	return v
}

// A probe reads the batch that has an offset.
type probe struct {
	log    transfer.Log
	offset int64
	done   bool
	digest *digest // nil if no batch has the offset
	err    error
}

// probe completes probes with few requests. Those of the source get their batches as the target would have them.
func (l *link) probe(ctx context.Context, s *site, probes []*probe) {
	isDone := func(p *probe) bool { return p.done }
	var work sync.WaitGroup
	for _, probes := range transfer.ByLeader(probes, func(p *probe) string { return p.log.Leader }) {
		work.Go(func() {
			var buffer []byte
			for size := int32(8 << 10); ; size = min(2*size, fetchBytes) {
				if probes = slices.DeleteFunc(probes, isDone); len(probes) == 0 {
					return
				}
				if err := l.probeOnce(ctx, s, probes, size, &buffer); err != nil {
					for _, p := range probes {
						p.done, p.err = true, s.blame(err)
					}
				}
			}
		})
	}
	work.Wait()
}

func (l *link) probeOnce(ctx context.Context, s *site, probes []*probe, partitionBytes int32, buffer *[]byte) error {
	const readsToLogEnd = -2 // the replica id that also gets the batches above the high watermark
	var positions []client.FetchPosition
	asked := map[responseKey]*probe{}
	for _, p := range probes {
		positions = append(positions, p.log.Position(p.offset))
		for _, key := range responseKeys(p.log) {
			asked[key] = p
		}
	}
	req := client.NewFetch(fetchBytes, transfer.FetchWait, positions...)
	for _, t := range req.Topics {
		for i := range t.Partitions {
			t.Partitions[i].PartitionMaxBytes = partitionBytes
		}
	}
	cluster := s.Cluster
	if s == l.target {
		cluster, req.ReplicaID, req.ReplicaState.ID = s.quick, readsToLogEnd, readsToLogEnd
	}
	resp, err := cluster.Fetch(ctx, probes[0].log.Leader, buffer, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			if p := asked[responseKey{t.Topic, t.TopicID, t.Partitions[i].Partition}]; p != nil {
				p.err = s.blame(p.read(&t.Partitions[i], s == l.source))
			}
		}
	}
	if resp.ThrottleMillis == 0 && !slices.ContainsFunc(probes, func(p *probe) bool { return p.done }) {
		probes[0].done = true // a broker sends at least one batch of the first partition that has any
	}
	return transfer.ObeyThrottle(ctx, time.Duration(resp.ThrottleMillis)*time.Millisecond)
}

func (p *probe) read(r *kmsg.FetchResponseTopicPartition, prepare bool) error {
	e, err := record.FirstEntry(r.RecordBatches)
	p.done = r.ErrorCode != 0 || !errors.Is(err, io.ErrUnexpectedEOF)
	if r.ErrorCode != 0 || !p.done {
		return transfer.ResponseError(r.ErrorCode, nil, "reading %s", p.log)
	}
	if err == nil {
		err = e.Check()
	}
	if err == nil && prepare {
		e, err = transfer.Prepare(e, 0)
	}
	if err == nil && int64(e.BaseOffset()) <= p.offset {
		p.digest, err = digestOf(e)
	}
	return err
}

// confirm compares the last batch of each stream that needs it with the source. It runs after the fetch, so it covers what was fetched.
func (f *fetcher) confirm(ctx context.Context, all []*fetched) {
	var unconfirmed []*fetched
	f.locked(func() {
		for _, got := range all {
			switch s := got.s; {
			case s.closed || s.confirmedIn == f.generation:
			case s.confirmedIn > 0 && len(got.batches) == 0 && got.start <= s.p.sourceStart: // the copy does not change
			case s.end <= max(got.start, s.to.Start): // the logs have no offset in common
				got.confirmed = true
			default:
				unconfirmed = append(unconfirmed, got)
			}
		}
	})
	for some := range slices.Chunk(unconfirmed, digestsAtOnce) {
		var originals, copies []*probe
		for _, got := range some {
			originals = append(originals, &probe{log: got.s.from, offset: got.s.end - 1})
			copies = append(copies, f.probeOfCopy(got.s))
		}
		f.probe(ctx, f.source, originals)
		f.probe(ctx, f.target, copies)
		f.locked(func() {
			for i, got := range some {
				f.applyEvidence(got, originals[i], copies[i])
			}
		})
	}
}

func (f *fetcher) probeOfCopy(s *stream) *probe {
	f.mu.Lock()
	p, unwritten := &probe{log: s.to.Log, offset: s.end - 1}, s.last
	f.mu.Unlock()
	if unwritten != nil {
		p.digest, p.err = digestOf(unwritten)
		p.done = true
	}
	return p
}

// applyEvidence confirms or closes a stream. mu is held.
func (f *fetcher) applyEvidence(got *fetched, original, copied *probe) {
	v := judge(original.digest, copied.digest)
	switch err := cmp.Or(original.err, copied.err); {
	case err != nil:
		f.closeStream(got.s, err)
	case v == otherLog:
		f.diverge(got.s, "the source has another record at offset %d, so it was truncated or recreated", original.offset)
	default:
		got.confirmed = true
		got.gap = got.gap || v == noEvidence
	}
}

// judgePartition compares the last batch of a copy with its source.
func (l *link) judgePartition(ctx context.Context, p client.TopicPartition, source, target *client.View) (logMatch, error) {
	from, to, err := l.spans(ctx, p, source, target)
	if err != nil || to.end <= max(from.start, to.start) {
		return noEvidence, err
	}
	if from.end < to.end {
		return otherLog, nil
	}
	original, copied := &probe{log: from.log, offset: to.end - 1}, &probe{log: to.log, offset: to.end - 1}
	l.probe(ctx, l.source, []*probe{original})
	l.probe(ctx, l.target, []*probe{copied})
	return judge(original.digest, copied.digest), cmp.Or(original.err, copied.err)
}

// isStillSource reports whether a copy's source has not been recreated until now. Without topic ids, only the logs can tell.
func (l *link) isStillSource(ctx context.Context, topic string, m private.Mirror) (bool, error) {
	source, err := l.source.quick.AnyBroker().View(ctx, topic)
	if err != nil || source.ClusterID != l.source.id || !isSourceOf(source.Topics[topic], m) {
		return false, l.source.blame(err)
	}
	if m.TopicID != "" && m.TopicID == idText(source.Topics[topic].TopicID) {
		return true, nil
	}
	target, err := l.target.quick.AnyBroker().View(ctx, topic)
	if err != nil {
		return false, l.target.blame(err)
	}
	recreated := false
	for _, p := range partitionsOf(target, topic) {
		v, unjudged := l.judgePartition(ctx, p, source, target)
		if v == sameLog {
			return true, nil
		}
		recreated, err = recreated || v == otherLog, transfer.Worse(err, unjudged)
	}
	return !recreated && err == nil, err
}
