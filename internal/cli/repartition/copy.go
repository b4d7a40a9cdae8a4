package repartition

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record/partitioner"
)

const (
	recordsPerTransaction = 32768
	bytesPerTransaction   = 8 << 20
	batchHeaderBytes      = 128 // rounded up
)

// copyRound copies the source up to its present last stable offsets.
func (j *job) copyRound(ctx context.Context) error {
	ends, err := j.checkSource(ctx)
	if err != nil {
		return err
	}
	stamp, err := j.erasureStamp(ctx)
	if err != nil {
		return err
	}
	m, err := j.newMerge(ctx, ends)
	if err != nil {
		return err
	}
	for more := len(m.all) > 0; more; more = m.Len() > 0 {
		entry := &state{counts: j.state.counts, Positions: map[int]int64{}, Marks: map[int]mark{}}
		records, origins, err := j.collect(ctx, m, entry)
		if err != nil {
			return err
		}
		var left int64
		for _, c := range m.all {
			left += c.to - c.position()
			if c.position() != j.state.Positions[c.partition] {
				entry.Positions[c.partition], entry.Marks[c.partition] = c.position(), c.lastMark()
			}
		}
		if m.passedGap {
			entry.Gaps++
			m.passedGap = false
		}
		var write func(context.Context) error
		var erased bool
		if len(records) > 0 {
			write = func(ctx context.Context) (err error) {
				if erased, err = j.erasedSince(ctx, stamp); err != nil || erased {
					*entry = state{Format: entry.Format, Run: entry.Run}
					return err
				}
				return j.write(ctx, records, origins, entry)
			}
		}
		if err := cmp.Or(j.commit(entry, write), ctx.Err()); err != nil {
			return err
		}
		if erased { // what was read ahead is read again
			return j.copyRound(ctx)
		}
		j.progress(j.state.Copied, left)
	}
	return j.checkDeletedKeys(ctx)
}

// collect takes the records of one transaction, and gives them their partitions. keeps I3
func (j *job) collect(ctx context.Context, m *merge, entry *state) (records []*kgo.Record, origins []origin, _ error) {
	hash := partitioner.Named(j.state.Partitioner)
	for bytes := 0; m.Len() > 0 && len(records) < j.recordsPerTransaction && bytes < bytesPerTransaction; {
		r, err := m.take(ctx)
		if err != nil {
			return nil, nil, err
		}
		o := origin{source: int(r.Partition), sourceOffset: r.Offset, target: int(r.Partition) % j.state.Partitions}
		if hash == nil && r.Key != nil {
			return nil, nil, fmt.Errorf("the record at offset %d of %s-%d has a key, and none had when the copy began: name the producers' partitioner with --partitioner", r.Offset, j.Source, o.source)
		}
		if hash != nil && hash.Hashes(r.Key) {
			o.target = hash.Partition(r.Key, j.state.Partitions)
			if home := hash.Partition(r.Key, j.state.SourcePartitions); home != o.source {
				entry.Misplaced++
				if !j.state.MergeByTime {
					return nil, nil, fmt.Errorf("the record at offset %d of %s-%d has a key that %s puts in partition %d.\n%s", r.Offset, j.Source, o.source, hash.Name, home, mergeAdvice)
				}
			}
		}
		if ms := r.Timestamp.UnixMilli(); ms > 0 {
			if ms < entry.NewestMs {
				entry.Backward++
			}
			entry.OldestMs, entry.NewestMs = min(cmp.Or(entry.OldestMs, ms), ms), max(entry.NewestMs, ms)
		}
		records = append(records, &kgo.Record{Topic: j.Target, Partition: int32(o.target), Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: r.Timestamp})
		origins, bytes = append(origins, o), bytes+size(r)
	}
	entry.Copied += int64(len(records))
	return records, origins, nil
}

// write produces records and their origins, and notes the target's new ends in the entry.
func (j *job) write(ctx context.Context, records []*kgo.Record, origins []origin, entry *state) error {
	// Batches stay within the limits that the target has in the end, unless they have only one record.
	limit := int(min(fetchBytesMax, j.number("max.message.bytes"), j.number("segment.bytes"))) - batchHeaderBytes
	buffered := make([]int, j.state.Partitions)
	spanMs, firstMs := j.exactSpanMs(), int64(0)
	for _, r := range records {
		full := buffered[r.Partition] > 0 && buffered[r.Partition]+size(r) > limit
		// A segment cannot end inside a batch. Timestamps that have expired or lie in the future need no batch of their own.
		age := j.now().Sub(r.Timestamp).Milliseconds()
		spansTooLong := spanMs > 0 && age >= 0 && age <= j.finalNumber("retention.ms") && r.Timestamp.UnixMilli()-firstMs > spanMs
		if spansTooLong {
			firstMs = r.Timestamp.UnixMilli()
		}
		if full || spansTooLong {
			if err := j.flush(ctx); err != nil {
				return err
			}
			clear(buffered)
		}
		buffered[r.Partition] += size(r)
		j.produce(ctx, r)
	}
	if err := j.flush(ctx); err != nil {
		return err
	}
	entry.Ends, entry.Bytes = map[int]int64{}, map[int]int64{}
	for i, r := range records {
		p := int(r.Partition)
		end, continued := entry.Ends[p]
		if !continued {
			if end, entry.Bytes[p] = j.state.Ends[p], j.state.Bytes[p]; end > 0 && r.Offset == end+1 {
				end++ // the marker of the last transaction
			}
		}
		if r.Offset != end && !j.state.Finished {
			if continued {
				return j.foreign(p)
			}
			aborted, err := j.checkGap(ctx, p, r.Offset)
			entry.Aborted += aborted
			if err != nil {
				return err
			}
		}
		origins[i].targetOffset, entry.Ends[p] = r.Offset, r.Offset+1
		entry.Bytes[p] += int64(size(r))
	}
	j.produce(ctx, &kgo.Record{
		Topic: j.progressTopic.name, Partition: originPartition,
		Value: encodeOrigins(origins, j.state.SourcePartitions, j.state.Partitions),
	})
	return nil
}

// checkGap checks that no committed record lies between the last copied one of a target partition and an offset.
// It returns the number of aborted ones. keeps I4
func (j *job) checkGap(ctx context.Context, partition int, to int64) (aborted int64, _ error) {
	gap := span{topic: j.target, partition: partition, from: j.state.Ends[partition], to: to}
	if gap.to < gap.from {
		return 0, j.hopeless("%s-%d has lost copied records, as after an unclean election", j.Target, partition)
	} else if n, err := j.count(ctx, gap); err != nil {
		return 0, err
	} else if n > 0 {
		return 0, j.foreign(partition)
	}
	gap.uncommitted = true
	return j.count(ctx, gap)
}

func (j *job) foreign(partition int) error {
	return j.hopeless("another producer has written to %s-%d, so its keys may be out of order", j.Target, partition)
}

var errDeleted = errors.New("were deleted")

func (j *job) lost(partition int, offset int64) error {
	return j.hopeless("records of %s-%d from offset %d %w before they were copied; raise the topic's retention first",
		j.Source, partition, offset, errDeleted)
}

// checkSource returns the source's last stable offsets, if the copy can go on from its positions. keeps I6
func (j *job) checkSource(ctx context.Context) ([]int64, error) {
	if err := j.loadSource(ctx); err != nil {
		return nil, err
	} else if err := j.checkArguments(); err != nil {
		return nil, err
	}
	ends, err := j.offsets(ctx, j.source, client.LastStable)
	for p := 0; err == nil && p < len(ends); p++ {
		if ends[p] < j.state.Positions[p] {
			err = j.truncated(p)
		}
	}
	if err != nil {
		return nil, err
	}
	return ends, j.checkMarks(ctx, j.state.Marks)
}
