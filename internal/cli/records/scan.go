package records

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
)

const (
	// scansMax is how many partitions are counted at once.
	scansMax = 8
	// heldOffsetsMax bounds the offsets that the count of one partition keeps in memory.
	heldOffsetsMax = 1 << 18
)

// A scanner finds the offsets at which a consumer gets a record. Markers, aborted transactions and compaction leave gaps between them.
type scanner struct {
	admin     *client.Admin
	topic     *kmsg.MetadataResponseTopic
	committed bool
}

// An unreadError says why a partition's leader gives no records now.
type unreadError struct{ error }

func (e *unreadError) Unwrap() error { return e.error }

// refresh looks up the topic's leaders again.
func (sc *scanner) refresh(ctx context.Context) error {
	now, err := connect.Topic(ctx, sc.admin, *sc.topic.Topic)
	if err != nil {
		return err
	}
	if now.TopicID != sc.topic.TopicID {
		return recreated(*now.Topic)
	}
	sc.topic = now
	return nil
}

func recreated(topic string) error {
	return fmt.Errorf("topic %s was deleted and created again", topic)
}

// countBackAll is countBack for each partition of ends.
func (sc scanner) countBackAll(
	ctx context.Context, starts, ends map[client.TopicPartition]int64, n int64,
) (map[client.TopicPartition]int64, error) {
	var mu sync.Mutex // guards found
	found := map[client.TopicPartition]int64{}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(scansMax)
	for p, end := range ends {
		group.Go(func() error {
			offset, err := sc.countBack(ctx, p.Partition, starts[p], end, n)
			if err != nil {
				return fmt.Errorf("cannot count the records of %s: %w", p, client.Needs(err, "Read on topic "+p.Topic))
			}
			mu.Lock()
			defer mu.Unlock()
			found[p] = offset
			return nil
		})
	}
	return found, group.Wait()
}

// countBack returns the offset of the nth record before end, or start if there are fewer. It counts only records that it has read,
// so a trim never keeps too few. A log can only be read forwards, so it reads spans that grow while they have too few records.
func (sc scanner) countBack(ctx context.Context, partition int32, start, end, n int64) (int64, error) {
	width := min(n, heldOffsetsMax)
	for n > 0 {
		if end-start <= n {
			return start, nil
		}
		from, wanted := max(start, end-width), int(min(n, heldOffsetsMax))
		offsets, err := sc.lastOffsets(ctx, partition, span{next: from, end: end}, wanted)
		if err != nil {
			return 0, err
		}
		n -= int64(len(offsets))
		if len(offsets) == wanted {
			end = offsets[0]
		} else {
			end, width = from, 2*width
		}
	}
	return end, nil
}

// lastOffsets returns the offsets of up to n records at the end of a span.
func (sc *scanner) lastOffsets(ctx context.Context, partition int32, s span, n int) (offsets []int64, err error) {
	err = client.Retry{}.Do(ctx, func() error {
		err := sc.scan(ctx, partition, &s, 1<<20, func(offset int64) bool {
			offsets = append(offsets, offset)
			offsets = offsets[max(len(offsets)-n, 0):]
			return true
		})
		if err == nil || !client.MayPass(err) {
			return err
		}
		if err := sc.refresh(ctx); err != nil {
			return err
		}
		return client.Transient(err)
	})
	return offsets, err
}

// scan calls visit with the offset of each record of a span, until that returns false. After an error, s is what is left to scan.
func (sc *scanner) scan(ctx context.Context, partition int32, s *span, fetchBytes int32, visit func(offset int64) bool) error {
	t, p := sc.topic, client.TopicPartition{Topic: *sc.topic.Topic, Partition: partition}
	if int(partition) >= len(t.Partitions) || t.Partitions[partition].Leader < 0 {
		return &unreadError{kerr.LeaderNotAvailable}
	}
	req, isolation := kmsg.NewPtrFetchRequest(), kgo.ReadUncommitted()
	if sc.committed {
		req.IsolationLevel, isolation = 1, kgo.ReadCommitted()
	}
	for s.next < s.end {
		ask := kmsg.NewFetchRequestTopicPartition()
		ask.Partition, ask.FetchOffset, ask.PartitionMaxBytes = partition, s.next, fetchBytes
		req.Topics = []kmsg.FetchRequestTopic{{Topic: p.Topic, TopicID: t.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{ask}}}
		resp, err := client.CallBroker[*kmsg.FetchResponse](ctx, sc.admin, "fetch", t.Partitions[partition].Leader, req)
		if err != nil {
			return err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return &unreadError{errEmptyFetch}
		}
		answer := &resp.Topics[0].Partitions[0]
		if answer.ErrorCode == kerr.OffsetOutOfRange.Code {
			starts, err := sc.admin.ListOffsets(ctx, []client.TopicPartition{p}, client.OffsetSpecs["earliest"])
			if err != nil {
				return err
			}
			if starts[p] > s.next {
				s.next = starts[p]
				continue
			}
		}
		if answer.ErrorCode != 0 {
			return &unreadError{client.BrokerError(answer.ErrorCode, nil)}
		}
		opts := kgo.ProcessFetchPartitionOpts{Offset: s.next, IsolationLevel: isolation}
		read, next := kgo.ProcessFetchPartition(opts, answer, kgo.DefaultDecompressor(), nil)
		if read.Err != nil {
			return fmt.Errorf("%s at offset %d: %w", p, s.next, client.WithoutAdvice(read.Err))
		}
		if next <= s.next { // nothing more can be read, unless the broker throttles this client
			behindOpenTransaction := sc.committed && answer.LastStableOffset <= s.next
			if resp.ThrottleMillis == 0 && (behindOpenTransaction || answer.HighWatermark >= s.end) {
				return nil
			}
			return &unreadError{errEmptyFetch}
		}
		deadline.Renew(ctx)
		for _, r := range read.Records {
			if r.Offset >= s.end || !visit(r.Offset) {
				return nil
			}
		}
		s.next = next
	}
	return nil
}

var errEmptyFetch = client.Transient(errors.New("the leader returns no records"))
