package switching

import (
	"context"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// An idleWatch finds a moment at which the source of a promotion has no producers, open transactions or moving groups.
type idleWatch struct {
	*Promotion
	cut     *transfer.Cut
	since   time.Time // cut has not changed since
	changed error     // what changed then
}

// check takes a new cut, and returns a transient error unless the source is idle at it.
func (w *idleWatch) check(ctx context.Context) error {
	v, err := w.Source.LiveView(ctx)
	if err != nil {
		return err
	}
	logs, err := mirror.LogsOf(v, w.copying...)
	if err != nil {
		return w.Source.Blame(err)
	}
	closedEnds, err := w.Source.LogEnds(ctx, v, private.Moved, w.closed)
	if err != nil {
		return err
	}
	cut, err := w.Source.Quick.TakeCut(ctx, v, logs, "", false)
	if err != nil {
		return w.Source.Blame(err)
	}
	if changed := cutChange(w.cut, cut); changed != nil {
		w.since, w.changed = time.Now(), changed
	}
	w.cut = cut
	for _, end := range closedEnds {
		if end.To.End > cut.Ends[end.To.TopicPartition] {
			return client.Transientf("the source has not replicated the last records of %s yet", end.To)
		}
	}
	if cut.Point != transfer.Idle {
		return w.whyBusy(ctx, logs)
	}
	if len(w.closed) < len(w.copying) && time.Since(w.since) < standstill {
		return w.changed
	}
	now, err := w.Source.Survey(ctx) // keeps I11
	if err != nil {
		return err
	}
	if current, err := mirror.LogsOf(now.View, w.copying...); err != nil || !slices.Equal(current, logs) {
		return client.Transientf("the source's leaders have changed")
	}
	return nil
}

// cutChange returns a transient error that names a difference. before may be nil.
func cutChange(before, after *transfer.Cut) error {
	if before == nil {
		return client.Transientf("the source must get no records for %v", standstill)
	}
	for _, p := range client.SortedPartitions(after.Ends) {
		if before.Ends[p] != after.Ends[p] {
			return errStillWritten(p)
		}
	}
	sameOffset := func(a, b transfer.GroupOffset) bool { return a.Offset == b.Offset }
	for i, g := range after.Groups {
		if i >= len(before.Groups) || !slices.EqualFunc(before.Groups[i].Offsets, g.Offsets, sameOffset) {
			return client.Transientf("group %q still reads at the source: stop its consumers", g.Name)
		}
	}
	return nil
}

func (w *idleWatch) whyBusy(ctx context.Context, logs []transfer.Log) error {
	stable, err := w.Source.Quick.ListOffsets(ctx, logs, client.LastStable)
	if err != nil {
		return w.Source.Blame(err)
	}
	for _, log := range logs {
		if offset := stable[log.TopicPartition]; offset < w.cut.Ends[log.TopicPartition] {
			return client.Transientf("%s has an open transaction from offset %d at the source, which must end or time out", log, offset)
		}
	}
	if time.Since(w.since) < standstill {
		return w.changed
	}
	return client.Transientf("an open transaction at the source has group offsets, and must end or time out")
}
