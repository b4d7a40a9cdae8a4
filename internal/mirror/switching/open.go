package switching

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/comparing"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/transfer"
)

// This file has the last steps of a promotion and of a failover. Each can be repeated.

// open completes the topics that are in the state Opening. It returns, by topic, how many open transactions it has aborted, counting
// each once for each of its partitions. closed has the topics whose source is read-only.
func open(ctx context.Context, l *mirror.Link, names, closed []string) (aborted map[string]int64, _ error) {
	aborted = map[string]int64{}
	if err := (client.Retry{}).Do(ctx, func() error { return seal(ctx, l, names, aborted) }); err != nil {
		return nil, err
	}
	delete(aborted, metadata.SchemasTopic) // it may have the skip of an earlier attempt
	if slices.Contains(mirror.Without(names, closed), metadata.SchemasTopic) {
		if err := l.Target.Quick.Retry(ctx, nil, func() error { return skipSchemaIDs(ctx, l) }); err != nil {
			err = fmt.Errorf("only %s stays read-only, because its next ids could not be skipped: %w", metadata.SchemasTopic, err)
			return nil, cmp.Or(admitProducers(ctx, l, mirror.Without(names, []string{metadata.SchemasTopic})), err)
		}
	}
	return aborted, admitProducers(ctx, l, names)
}

func admitProducers(ctx context.Context, l *mirror.Link, names []string) error {
	described, err := l.Target.SetStates(ctx, names, private.Promoted, private.Opening)
	for _, name := range names {
		if err == nil && described[name].Mirror.State != private.Promoted {
			err = fmt.Errorf("topic %s was deleted, or another command has changed its state", name)
		}
	}
	return err
}

// skipSchemaIDs keeps the registry from giving out the ids that the source has given since, or will. It follows seal.
func skipSchemaIDs(ctx context.Context, l *mirror.Link) error {
	target, err := l.Target.Survey(ctx)
	if err != nil || target.Described[metadata.SchemasTopic].Mirror.State != private.Opening {
		return err
	}
	copied, err := comparing.SpanOf(ctx, l.Target, client.TopicPartition{Topic: metadata.SchemasTopic}, target.View)
	if err != nil {
		return err
	}
	var skip schemaregistry.IDSkip
	c := comparing.NewCursor(l.Target, copied.Log, copied.Start, copied.End, nil)
	for err = c.Advance(ctx); c.Record != nil; err = c.Advance(ctx) {
		skip.See(c.Record)
	}
	var opened mirror.Ending
	read := func(t *mirror.Table) { opened = mirror.Get[mirror.Ending](t, mirror.EndingKey(copied.Log.TopicID)) }
	if err := cmp.Or(err, l.State.Read(ctx, read)); err != nil {
		return err
	}
	sink := &transfer.Sink{Log: copied.Log, Origin: string(private.Opening), End: copied.End}
	if isOwn := skip.Done && copied.End > opened.Of(0); !isOwn {
		batch, err := skip.Batch(sink.End)
		if err != nil {
			return err
		}
		if err := l.Target.Send(ctx, l.Target.Limit, []transfer.Write{{To: sink, Batches: batch}}); err != nil {
			return l.Target.Blame(err)
		}
	}
	return l.Target.Blame(l.Target.Send(ctx, l.Target.Limit, []transfer.Write{{To: sink, Seal: true}}))
}

// seal stores where the copies end, aborts their open transactions, and fsyncs them.
func seal(ctx context.Context, l *mirror.Link, names []string, aborted map[string]int64) error {
	target, err := l.Target.Survey(ctx)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		t, exists := target.Described[name]
		return !exists || t.Mirror.State == private.Promoted
	})
	writes, err := l.Target.LogEnds(ctx, target.View, private.Opening, names)
	if err != nil {
		return err
	}
	endings := map[[16]byte]mirror.Ending{}
	for i, w := range writes {
		endings[w.To.TopicID] = append(endings[w.To.TopicID], w.To.End)
		writes[i].Seal = true
	}
	err = l.State.Update(ctx, func(t *mirror.Table) {
		copying.TakeGroups(t, names)
		for id := range endings {
			// Since an earlier attempt, the logs may have got markers or lost records.
			stored := mirror.Get[mirror.Ending](t, mirror.EndingKey(id))
			for n := range min(len(stored), len(endings[id])) {
				endings[id][n] = min(endings[id][n], stored[n])
			}
			t.Set(mirror.EndingKey(id), endings[id])
		}
		for _, name := range names {
			d := target.Described[name]
			t.Set(mirror.OpeningPrefix+name, mirror.Opening{Created: d.Mirror.Created, Time: time.Now().UnixMilli(), Ends: endings[d.ID]})
		}
	})
	if err == nil {
		err = l.Target.Blame(l.Target.Send(ctx, l.Target.Limit, writes))
	}
	for i := 0; i < len(writes) && err == nil; i++ {
		to := writes[i].To
		aborted[to.Topic] += max(to.End-endings[to.TopicID].Of(to.Partition), 0)
	}
	return err
}
