package perf

import (
	"context"
	"regexp"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
)

// A perfMember is the group membership of kafka-consumer-perf-test. franz-go's consumer joins the group and reports assignments, but
// fetches nothing. A perfReader fetches instead, because it allocates no object for each record. The counted offsets are committed
// periodically, before a partition is revoked, and at the end.
type perfMember struct {
	group    string
	config   *client.ConsumerConfig
	cl       *kgo.Client
	changes  chan perfChange // from franz-go's goroutines to the one that owns the reader
	failed   chan error      // a permanent error of the group's session
	over     chan struct{}   // closed when changes is no longer received from
	watched  chan struct{}   // closed when the goroutine of watch has ended
	endWatch context.CancelFunc
	// The offset after the last counted record, until it is committed; used by the reader's owner only.
	counted     map[client.TopicPartition]int64
	committedAt time.Time
}

// A perfChange is a set of partitions that are assigned or revoked.
type perfChange struct {
	gained map[client.TopicPartition]int64 // where to begin; below 0, by auto.offset.reset
	lost   []client.TopicPartition
	commit bool          // the offsets of the revoked partitions can still be committed
	done   chan struct{} // closed when the revoked partitions are no longer read
}

func newPerfMember(group string, config *client.ConsumerConfig) *perfMember {
	return &perfMember{
		group: group, config: config, changes: make(chan perfChange), failed: make(chan error, 1), over: make(chan struct{}),
		watched: make(chan struct{}), counted: map[client.TopicPartition]int64{}, committedAt: time.Now(),
	}
}

// options make a client join the group.
func (m *perfMember) options(topic string, include *regexp.Regexp) []kgo.Opt {
	own := *m.config
	own.AutoCommit = false
	opts := append(own.GroupOptions(m.group), kgo.ConsumeStartOffset(m.config.Reset), kgo.ConsumeResetOffset(m.config.Reset),
		kgo.AdjustFetchOffsetsFn(m.gained),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, parts map[string][]int32) { m.lost(parts, true) }),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, parts map[string][]int32) { m.lost(parts, false) }),
	)
	if include == nil {
		return append(opts, kgo.ConsumeTopics(topic))
	}
	return append(opts, kgo.ConsumeRegex(), kgo.ConsumeTopics(include.String()),
		kgo.ConsumeExcludeTopics("^__consumer_offsets$", "^__transaction_state$", "^__share_group_state$"))
}

// gained passes on the start offsets of newly assigned partitions, and keeps franz-go from fetching them.
func (m *perfMember) gained(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	change := perfChange{gained: map[client.TopicPartition]int64{}}
	for topic, parts := range offsets {
		for p, begin := range parts {
			change.gained[client.TopicPartition{Topic: topic, Partition: p}] = begin.EpochOffset().Offset
		}
	}
	m.send(change)
	return nil, nil
}

func (m *perfMember) lost(parts map[string][]int32, commit bool) {
	change := perfChange{commit: commit}
	for topic, numbers := range parts {
		for _, p := range numbers {
			change.lost = append(change.lost, client.TopicPartition{Topic: topic, Partition: p})
		}
	}
	if len(change.lost) > 0 {
		m.send(change)
	}
}

// send returns when the change is applied, or the run has ended.
func (m *perfMember) send(change perfChange) {
	change.done = make(chan struct{})
	select {
	case m.changes <- change:
		<-change.done
	case <-m.over:
	}
}

// apply changes the partitions of reader, which must be stopped.
func (m *perfMember) apply(ctx context.Context, change perfChange, reader *perfReader) {
	if change.commit {
		m.commit(ctx)
	}
	for _, p := range change.lost {
		delete(m.counted, p)
	}
	reader.own(change.gained, change.lost)
	close(change.done)
}

// watch starts polling franz-go for errors of the group. The polls return no records.
func (m *perfMember) watch(ctx context.Context, cl *kgo.Client) {
	m.cl = cl
	ctx, m.endWatch = context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer close(m.watched)
		for ctx.Err() == nil {
			if e := client.FetchFatal(m.group, cl.PollFetches(ctx)); e != nil {
				m.failed <- e
				return
			}
		}
	}()
}

// reached notes how far a partition is counted.
func (m *perfMember) reached(ctx context.Context, p client.TopicPartition, next int64) {
	m.counted[p] = next
	if m.config.AutoCommit && time.Since(m.committedAt) >= m.config.CommitInterval {
		m.commit(ctx)
	}
}

// commit commits the counted offsets, if the user enabled that. A failure does not end the run: the next commit tries again, and at
// worst a later member counts some records twice.
func (m *perfMember) commit(ctx context.Context) {
	if !m.config.AutoCommit || len(m.counted) == 0 {
		return
	}
	offsets := map[string]map[int32]kgo.EpochOffset{}
	for p, next := range m.counted {
		if offsets[p.Topic] == nil {
			offsets[p.Topic] = map[int32]kgo.EpochOffset{}
		}
		offsets[p.Topic][p.Partition] = kgo.EpochOffset{Epoch: -1, Offset: next}
	}
	if client.CommitOffsets(ctx, m.cl, offsets) == nil {
		clear(m.counted)
	}
	m.committedAt = time.Now()
}

// close commits, leaves the group, and closes the client.
func (m *perfMember) close(ctx context.Context) {
	m.commit(ctx)
	close(m.over)
	m.endWatch()
	<-m.watched
	m.cl.Close()
}
