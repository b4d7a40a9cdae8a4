package scrub

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

const (
	fetchBytes   = 1 << 20
	fetchTimeout = 30 * time.Second
)

// ErrLacks is the answer of a source that certainly has no sound batch at an offset. Any other error leaves that open.
var ErrLacks = errors.New("it lacks the batch")

var errLogEnds = errors.New("its log ends there")

// A Fetcher returns the batches of another copy of the log from an offset on, as a Fetch response does.
type Fetcher func(ctx context.Context, from storage.Offset) ([]byte, error)

// A Source is another copy of a log: a replica, or remote storage.
type Source struct {
	Name  string
	Fetch Fetcher
	// InSync means that it cannot have diverged. If its batches do not fit, this log is wrong.
	InSync bool
	// Remote means that it is no replica, and so cannot lead.
	Remote bool
}

// sources lists the other copies of a partition, those in the ISR first.
func (s *Scrubber) sources(p *replica.Partition, meta *metadata.Partition) (all []Source) {
	for _, inSync := range []bool{true, false} {
		for _, id := range meta.Replicas {
			if id != s.o.NodeID && slices.Contains(meta.ISR, id) == inSync {
				all = append(all, s.brokerSource(p, meta, id))
			}
		}
	}
	if log := p.Log(); log.Tiered() {
		all = append(all, remoteSource(log))
	}
	return all
}

func (s *Scrubber) brokerSource(p *replica.Partition, meta *metadata.Partition, id int32) Source {
	fetch := func(ctx context.Context, from storage.Offset) ([]byte, error) {
		batches, err := s.fetch(ctx, id, p, meta.LeaderEpoch, from, fetchBytes)
		if errors.Is(err, kerr.CorruptMessage) || errors.Is(err, kerr.OffsetOutOfRange) {
			return nil, fmt.Errorf("%w: %w", ErrLacks, err)
		}
		return batches, err
	}
	return Source{Name: fmt.Sprintf("broker %d", id), Fetch: fetch, InSync: slices.Contains(meta.ISR, id)}
}

func remoteSource(log *storage.Log) Source {
	return Source{Name: "remote storage", Remote: true, Fetch: func(_ context.Context, from storage.Offset) ([]byte, error) {
		data, err := log.ReadRemote(from, storage.ReadOptions{
			MaxBytes: fetchBytes, Limit: log.EndOffset(), MinOneBatch: true, RemoteDeadline: time.Now().Add(fetchTimeout),
		})
		if errors.Is(err, storage.ErrNotRemote) {
			return nil, fmt.Errorf("%w: %w", ErrLacks, err)
		}
		defer data.Release()
		var batches bytes.Buffer
		for _, r := range data.Regions {
			if _, err := r.WriteTo(&batches); err != nil {
				return nil, err
			}
		}
		return batches.Bytes(), err
	}}
}

func (s *Scrubber) fetch(
	ctx context.Context, source int32, p *replica.Partition, epoch storage.Epoch, from storage.Offset, maxBytes int32,
) ([]byte, error) {
	if b := s.o.Image().Broker(source); b == nil || b.Fenced { // a request would wait for its timeout
		return nil, errors.New("it is not running")
	}
	req := kmsg.NewPtrFetchRequest()
	part := kmsg.NewFetchRequestTopicPartition()
	tp := p.TopicPartition()
	req.ReplicaID, req.ReplicaState.ID = replica.DebuggingReplica, replica.DebuggingReplica
	part.Partition = tp.Partition
	part.CurrentLeaderEpoch = int32(epoch)
	part.FetchOffset = int64(from)
	part.PartitionMaxBytes = maxBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: tp.Topic, TopicID: p.TopicID(), Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	raw, err := s.o.Brokers.Request(ctx, source, req)
	if err != nil {
		return nil, err
	}
	resp := raw.(*kmsg.FetchResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errors.New("the fetch response lacks the partition"))
	}
	got := resp.Topics[0].Partitions[0]
	if got.ErrorCode == 0 && len(got.RecordBatches) == 0 && int64(from) < got.HighWatermark {
		return nil, errors.New("it has not read the batch yet") // from its remote storage
	}
	return got.RecordBatches, kerr.ErrorForCode(got.ErrorCode)
}

// A batchReader returns the batches of a source one by one, and fetches many at a time.
type batchReader struct {
	fetch Fetcher
	rest  []byte
}

// at returns the first batch that ends at or after offset, with a valid CRC. Successive offsets must not fall.
func (r *batchReader) at(ctx context.Context, offset storage.Offset) (record.Entry, error) {
	e, err := record.FirstEntry(r.rest)
	for err == nil && e.LastOffset() < offset {
		r.rest = r.rest[len(e):]
		e, err = record.FirstEntry(r.rest)
	}
	if err != nil {
		if r.rest, err = r.fetch(ctx, offset); err != nil {
			r.rest = nil
			return nil, err
		}
		e, err = record.FirstEntry(r.rest)
	}
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		err = errLogEnds
	case err == nil && e.LastOffset() < offset:
		err = fmt.Errorf("its batch ends at offset %d", e.LastOffset())
	case err == nil:
		err = e.Check()
	}
	if err != nil {
		r.rest = nil
		return nil, fmt.Errorf("%w at offset %d: %w", ErrLacks, offset, err)
	}
	return e, nil
}

// readToEnd verifies the batches of a source in [from, to).
func readToEnd(ctx context.Context, fetch Fetcher, from, to storage.Offset) error {
	for r := (batchReader{fetch: fetch}); from < to; {
		e, err := r.at(ctx, from)
		if err != nil {
			return err
		}
		from = e.LastOffset() + 1
	}
	return nil
}
