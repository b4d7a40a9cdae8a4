package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/transfer"
)

// This file has the last steps of a promotion and of a failover. Each can be repeated.

// of returns 0 for a partition that was never copied.
func (e ending) of(partition int32) int64 {
	if int(partition) < len(e) {
		return e[partition]
	}
	return 0
}

// logEnds asks the leaders for the ends of their logs, committed or not. Each answer proves that the leader has the given state.
func (s *site) logEnds(ctx context.Context, v *client.View, state private.MirrorState, topics []string) ([]transfer.Write, error) {
	logs, err := logsOf(v, topics...)
	if err != nil {
		return nil, s.blame(err)
	}
	writes := make([]transfer.Write, len(logs))
	for i, log := range logs {
		writes[i].To = &transfer.Sink{Log: log, Origin: string(state)}
	}
	return writes, s.blame(s.quick.Send(ctx, s.limit, writes))
}

// open completes the topics that are in the state Opening. It returns, by topic, how many open transactions it has aborted, counting
// each once for each of its partitions. closed has the topics whose source is read-only.
func (l *link) open(ctx context.Context, names, closed []string) (aborted map[string]int64, _ error) {
	aborted = map[string]int64{}
	if err := (client.Retry{}).Do(ctx, func() error { return l.seal(ctx, names, aborted) }); err != nil {
		return nil, err
	}
	delete(aborted, metadata.SchemasTopic) // it may have the skip of an earlier attempt
	if slices.Contains(without(names, closed), metadata.SchemasTopic) {
		if err := l.target.quick.Retry(ctx, nil, func() error { return l.skipSchemaIDs(ctx) }); err != nil {
			err = fmt.Errorf("only %s stays read-only, because its next ids could not be skipped: %w", metadata.SchemasTopic, err)
			return nil, cmp.Or(l.admitProducers(ctx, without(names, []string{metadata.SchemasTopic})), err)
		}
	}
	return aborted, l.admitProducers(ctx, names)
}

func (l *link) admitProducers(ctx context.Context, names []string) error {
	described, err := l.target.setStates(ctx, names, private.Promoted, private.Opening)
	for _, name := range names {
		if err == nil && described[name].Mirror.State != private.Promoted {
			err = fmt.Errorf("topic %s was deleted, or another command has changed its state", name)
		}
	}
	return err
}

// skipSchemaIDs keeps the registry from giving out the ids that the source has given since, or will. It follows seal.
func (l *link) skipSchemaIDs(ctx context.Context) error {
	target, err := l.target.survey(ctx)
	if err != nil || target.described[metadata.SchemasTopic].Mirror.State != private.Opening {
		return err
	}
	copied, err := l.target.span(ctx, client.TopicPartition{Topic: metadata.SchemasTopic}, target.View)
	if err != nil {
		return err
	}
	var skip schemaregistry.IDSkip
	c := newCursor(l.target, copied.log, copied.start, copied.end, nil)
	for err = c.advance(ctx); c.record != nil; err = c.advance(ctx) {
		skip.See(c.record)
	}
	var opened ending
	if err := cmp.Or(err, l.state.read(ctx, func(t *table) { opened = get[ending](t, endingKey(copied.log.TopicID)) })); err != nil {
		return err
	}
	sink := &transfer.Sink{Log: copied.log, Origin: string(private.Opening), End: copied.end}
	if isOwn := skip.Done && copied.end > opened.of(0); !isOwn {
		batch, err := skip.Batch(sink.End)
		if err != nil {
			return err
		}
		if err := l.target.Send(ctx, l.target.limit, []transfer.Write{{To: sink, Batches: batch}}); err != nil {
			return l.target.blame(err)
		}
	}
	return l.target.blame(l.target.Send(ctx, l.target.limit, []transfer.Write{{To: sink, Seal: true}}))
}

// seal stores where the copies end, aborts their open transactions, and fsyncs them.
func (l *link) seal(ctx context.Context, names []string, aborted map[string]int64) error {
	target, err := l.target.survey(ctx)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		t, exists := target.described[name]
		return !exists || t.Mirror.State == private.Promoted
	})
	writes, err := l.target.logEnds(ctx, target.View, private.Opening, names)
	if err != nil {
		return err
	}
	endings := map[[16]byte]ending{}
	for i, w := range writes {
		endings[w.To.TopicID] = append(endings[w.To.TopicID], w.To.End)
		writes[i].Seal = true
	}
	err = l.state.update(ctx, func(t *table) {
		takeGroups(t, names)
		for id := range endings {
			stored := get[ending](t, endingKey(id)) // since an earlier attempt, the logs may have got markers or lost records
			for n := range min(len(stored), len(endings[id])) {
				endings[id][n] = min(endings[id][n], stored[n])
			}
			t.set(endingKey(id), endings[id])
		}
		for _, name := range names {
			d := target.described[name]
			t.set(openingPrefix+name, opening{d.Mirror.Created, time.Now().UnixMilli(), endings[d.ID]})
		}
	})
	if err == nil {
		err = l.target.blame(l.target.Send(ctx, l.target.limit, writes))
	}
	for i := 0; i < len(writes) && err == nil; i++ {
		to := writes[i].To
		aborted[to.Topic] += max(to.End-endings[to.TopicID].of(to.Partition), 0)
	}
	return err
}
