package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// This file copies erase requests. A request keeps its id, so it does not return to the cluster that it came from. keeps I18

const (
	copyingErasures = "Copying erase requests" // names the task
	// writeEndsWithin bounds the wait for a write that is under way.
	writeEndsWithin = 30 * time.Second
)

// missingErasures returns the source's requests for a topic's name that the target lacks.
func (l *link) missingErasures(ctx context.Context, original, copied private.BackupTopic) ([]*erasedkeys.Request, error) {
	all, err := l.source.Erasures(ctx, transfer.AnyAddress, original.Name)
	var present []*erasedkeys.Request
	if err = l.source.blame(err); err == nil && len(all) > 0 {
		present, err = l.target.erasures(ctx, original.Name)
	}
	if errors.Is(err, transfer.ErrErasuresStay) {
		if original.Erased <= max(copied.Erased, copied.Mirror.Created) { // the operator has repeated the erasure
			return nil, nil
		}
		err = fmt.Errorf("keys were erased from topic %s, so run the same quire erase in the other cluster: %w", original.Name, err)
	}
	has := map[string]bool{}
	for _, r := range present {
		has[r.ID] = true
	}
	return slices.DeleteFunc(all, func(r *erasedkeys.Request) bool { return has[r.ID] }), err
}

// erasures asks each broker, because an older one would apply a copied request to too many batches.
func (s *site) erasures(ctx context.Context, topic string) (all []*erasedkeys.Request, _ error) {
	v, err := s.view(ctx, topic)
	if err != nil {
		return nil, err
	}
	for _, address := range v.Addresses() {
		requests, err := s.Erasures(ctx, address, topic)
		if err != nil {
			return nil, s.blame(err)
		}
		all = append(all, requests...)
	}
	return all, nil
}

// carryErasures stores the requests of the source's topic that its copy lacks, and reports whether there were any. commonEnds returns
// the offsets below which the copy may have batches that the source gave out before the requests.
func (l *link) carryErasures(
	ctx context.Context, original, copied private.BackupTopic, commonEnds func(target *client.View) (transfer.Offsets, error),
) (carried bool, _ error) {
	requests, err := l.missingErasures(ctx, original, copied)
	requests = slices.DeleteFunc(requests, func(r *erasedkeys.Request) bool { return r.TopicID != original.ID })
	if err != nil || len(requests) == 0 {
		return false, err
	}
	l.source.awaitBrokers(ctx) // from here on, no leader gives out the records
	source, target, err := l.survey(ctx)
	if err != nil {
		return false, err
	}
	if source.described[original.Name].ID != original.ID || target.described[copied.Name].ID != copied.ID {
		return false, client.Transient(errChanged(original.Name))
	}
	originals, sourceErr := logsOf(source.View, original.Name)
	copies, targetErr := logsOf(target.View, copied.Name)
	if err := transfer.Worse(l.source.blame(sourceErr), l.target.blame(targetErr)); err != nil {
		return false, err
	}
	common, err := commonEnds(target.View)
	if err != nil {
		return false, err
	}
	for _, r := range requests {
		ends := transfer.Offsets{}
		for _, log := range originals {
			below, err := l.source.quick.ErasedBelow(ctx, log, r)
			if err != nil {
				return carried, l.source.blame(err)
			}
			ends[log.TopicPartition] = min(below, common[log.TopicPartition])
		}
		err := l.target.AddErasure(ctx, *r, copies, ends)
		if errors.Is(err, kerr.InvalidRequest) { // another command may just have stored it, with other ends
			err = client.Transient(err)
		}
		if err != nil {
			return carried, l.target.blame(err)
		}
		carried = true
	}
	l.target.awaitBrokers(ctx)
	return true, nil
}

// copyErasures gives the copies the requests that their sources have got since the last call.
func (c *copier) copyErasures(ctx context.Context) (failure error) {
	if !c.source.quire {
		return nil
	}
	select {
	case c.erasing <- struct{}{}:
		defer func() { <-c.erasing }()
	case <-ctx.Done():
		return client.Transient(context.Cause(ctx))
	}
	originals, err := c.source.quick.Describe(ctx, transfer.AnyAddress)
	if err != nil {
		return c.source.blame(err)
	}
	due := map[*topic]private.BackupTopic{}
	c.locked(func() {
		for name, t := range c.topics {
			if o := originals[name]; o.Erased > 0 && idText(o.ID) == t.Mirror.TopicID && t.erasures != erasuresOf(o) {
				due[t] = t.BackupTopic
			}
		}
	})
	for t, copied := range due {
		original := originals[copied.Name]
		carried, err := c.carryErasures(ctx, original, copied, func(target *client.View) (transfer.Offsets, error) {
			return c.dropFetched(ctx, t, target)
		})
		c.locked(func() {
			t.unerased = err != nil && (t.unerased || !client.IsTransient(err))
			if err == nil {
				t.erasures = erasuresOf(original)
			}
			for _, p := range t.partitions {
				p.compared = p.compared && !carried // the erasure may have removed the difference
			}
		})
		if carried {
			signal(c.examineDue)
		}
		failure = transfer.Worse(failure, err)
	}
	return failure
}

// erasuresOf returns a text that changes with a topic's requests.
func erasuresOf(t private.BackupTopic) string { return fmt.Sprint(t.Erased, t.Erasures) }

// dropFetched gives up the batches of a topic that are not written yet, and returns the ends of its logs. All later batches are fetched
// anew, and so lack the records that the source has erased.
func (c *copier) dropFetched(ctx context.Context, t *topic, target *client.View) (transfer.Offsets, error) {
	var dropped []*stream
	c.locked(func() {
		for _, p := range t.partitions {
			if s := p.stream; s != nil {
				dropped = append(dropped, s)
				c.discardStream(s, nil)
			}
		}
	})
	waiting, cancel := context.WithTimeout(ctx, writeEndsWithin)
	defer cancel()
	if !c.await(waiting, func() bool { return !slices.ContainsFunc(dropped, func(s *stream) bool { return s.busy }) }) {
		return nil, client.Transientf("a write to topic %s has not ended", t.Name)
	}
	writes, err := c.target.logEnds(ctx, target, c.origin, []string{t.Name})
	ends := transfer.Offsets{}
	for _, w := range writes {
		ends[w.To.TopicPartition] = w.To.End
	}
	return ends, err
}

// handOverErasures gives the new main cluster the requests that the former mirror has missed.
func (r *Reversal) handOverErasures(ctx context.Context, source, target survey, forks map[string][]*fork) error {
	for name, partitions := range forks {
		original := target.described[name]
		if original.Erased == 0 || !isSuccessor(source, target, name) {
			continue
		}
		common := transfer.Offsets{}
		for _, f := range partitions {
			common[f.original.log.TopicPartition] = f.at
		}
		commonEnds := func(*client.View) (transfer.Offsets, error) { return common, nil }
		if _, err := r.former.carryErasures(ctx, original, source.described[name], commonEnds); err != nil {
			return err
		}
	}
	return nil
}

// erasedSince returns the requests that only the new main cluster has for a topic, as they apply to the old one's records.
// Those that were made after the topic was opened apply to all.
func (r *Reversal) erasedSince(ctx context.Context, successor, replaced private.BackupTopic) (*erasedkeys.Set, error) {
	requests, err := r.missingErasures(ctx, successor, replaced)
	if err != nil || len(requests) == 0 {
		return nil, err
	}
	var opened opening
	if err := r.former.state.read(ctx, func(t *table) { opened = get[opening](t, openingPrefix+successor.Name) }); err != nil {
		return nil, err
	}
	var applying []*erasedkeys.Request
	for _, request := range requests {
		switch {
		case request.Time >= cmp.Or(opened.Time, successor.Mirror.Created):
			applying = append(applying, request.Unbounded())
		case request.TopicID == successor.ID:
			request.Copied = true
			for n := range request.Ends {
				request.Ends[n].Epoch = math.MaxInt32
			}
			applying = append(applying, request)
		}
	}
	return erasedkeys.NewSet(applying...), nil
}
