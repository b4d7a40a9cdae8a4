package copying

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// This file copies erase requests. A request keeps its id, so it does not return to the cluster that it came from. keeps I18

const (
	copyingErasures = "Copying erase requests" // names the task
	// writeEndsWithin bounds the wait for a write that is under way.
	writeEndsWithin = 30 * time.Second
)

// MissingErasures returns the source's requests for a topic's name that the target lacks.
func MissingErasures(ctx context.Context, l *mirror.Link, original, copied private.BackupTopic) ([]*erasedkeys.Request, error) {
	all, err := l.Source.Erasures(ctx, transfer.AnyAddress, original.Name)
	var present []*erasedkeys.Request
	if err = l.Source.Blame(err); err == nil && len(all) > 0 {
		present, err = erasures(ctx, l.Target, original.Name)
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
func erasures(ctx context.Context, s *mirror.Site, topic string) (all []*erasedkeys.Request, _ error) {
	v, err := s.LiveView(ctx, topic)
	if err != nil {
		return nil, err
	}
	for _, address := range v.Addresses() {
		requests, err := s.Erasures(ctx, address, topic)
		if err != nil {
			return nil, s.Blame(err)
		}
		all = append(all, requests...)
	}
	return all, nil
}

// CarryErasures stores the requests of the source's topic that its copy lacks, and reports whether there were any. commonEnds returns
// the offsets below which the copy may have batches that the source gave out before the requests.
func CarryErasures(
	ctx context.Context, l *mirror.Link, original, copied private.BackupTopic,
	commonEnds func(target *client.View) (transfer.Offsets, error),
) (carried bool, _ error) {
	requests, err := MissingErasures(ctx, l, original, copied)
	requests = slices.DeleteFunc(requests, func(r *erasedkeys.Request) bool { return r.TopicID != original.ID })
	if err != nil || len(requests) == 0 {
		return false, err
	}
	l.Source.AwaitBrokers(ctx) // from here on, no leader gives out the records
	source, target, err := l.Survey(ctx)
	if err != nil {
		return false, err
	}
	if source.Described[original.Name].ID != original.ID || target.Described[copied.Name].ID != copied.ID {
		return false, client.Transient(mirror.ErrChanged(original.Name))
	}
	originals, sourceErr := mirror.LogsOf(source.View, original.Name)
	copies, targetErr := mirror.LogsOf(target.View, copied.Name)
	if err := transfer.Worse(l.Source.Blame(sourceErr), l.Target.Blame(targetErr)); err != nil {
		return false, err
	}
	common, err := commonEnds(target.View)
	if err != nil {
		return false, err
	}
	for _, r := range requests {
		ends := transfer.Offsets{}
		for _, log := range originals {
			below, err := l.Source.Quick.ErasedBelow(ctx, log, r)
			if err != nil {
				return carried, l.Source.Blame(err)
			}
			ends[log.TopicPartition] = min(below, common[log.TopicPartition])
		}
		err := l.Target.AddErasure(ctx, *r, copies, ends)
		if errors.Is(err, kerr.InvalidRequest) { // another command may just have stored it, with other ends
			err = client.Transient(err)
		}
		if err != nil {
			return carried, l.Target.Blame(err)
		}
		carried = true
	}
	l.Target.AwaitBrokers(ctx)
	return true, nil
}

// CopyErasures gives the copies the requests that their sources have got since the last call.
func (c *Copier) CopyErasures(ctx context.Context) (failure error) {
	if !c.Source.Quire {
		return nil
	}
	select {
	case c.erasing <- struct{}{}:
		defer func() { <-c.erasing }()
	case <-ctx.Done():
		return client.Transient(context.Cause(ctx))
	}
	originals, err := c.Source.Quick.Describe(ctx, transfer.AnyAddress)
	if err != nil {
		return c.Source.Blame(err)
	}
	due := map[*topic]private.BackupTopic{}
	c.locked(func() {
		for name, t := range c.topics {
			if o := originals[name]; o.Erased > 0 && mirror.IDText(o.ID) == t.Mirror.TopicID && t.erasures != erasuresOf(o) {
				due[t] = t.BackupTopic
			}
		}
	})
	for t, copied := range due {
		original := originals[copied.Name]
		carried, err := CarryErasures(ctx, c.Link, original, copied, func(target *client.View) (transfer.Offsets, error) {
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
			mirror.Signal(c.examineDue)
		}
		failure = transfer.Worse(failure, err)
	}
	return failure
}

// erasuresOf returns a text that changes with a topic's requests.
func erasuresOf(t private.BackupTopic) string { return fmt.Sprint(t.Erased, t.Erasures) }

// dropFetched gives up the batches of a topic that are not written yet, and returns the ends of its logs. All later batches are fetched
// anew, and so lack the records that the source has erased.
func (c *Copier) dropFetched(ctx context.Context, t *topic, target *client.View) (transfer.Offsets, error) {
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
	writes, err := c.Target.LogEnds(ctx, target, c.origin, []string{t.Name})
	ends := transfer.Offsets{}
	for _, w := range writes {
		ends[w.To.TopicPartition] = w.To.End
	}
	return ends, err
}
