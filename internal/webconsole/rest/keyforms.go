package rest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/erase/eraseclient"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// searchedToEnd is the position of a partition that a formSearch has finished.
const searchedToEnd = record.Offset(-1)

// A formSearch is the state of an eraseclient.KeySearch between two steps. Each leader searches its own partitions.
type formSearch struct {
	Key       []byte   `json:"key"`
	Cursor    cursor   `json:"cursor,omitempty"`
	Forms     [][]byte `json:"forms,omitempty"`
	Undecoded string   `json:"undecoded,omitempty"`
	Done      bool     `json:"done,omitempty"`
}

// A formStep is what one broker has searched in a step.
type formStep struct {
	Cursor    cursor
	Forms     [][]byte
	Undecoded string
}

// findKeyForms takes one step of a formSearch. It fails unless each partition has been reached.
func findKeyForms(c *call) (any, error) {
	t, err := c.topic()
	if err != nil {
		return nil, err
	}
	var s formSearch
	if err := c.decode(&s); err != nil {
		return nil, err
	}
	share := func() ([]formStep, error) { return s.step(c, t) }
	return gather(c, t, share, func(steps []formStep, gaps Gaps) (any, error) { return s.join(t, steps, gaps) })
}

func (s formSearch) step(c *call, t *metadata.Topic) ([]formStep, error) {
	ctx, cancel := context.WithTimeout(c.ctx, stepTime+registryWait)
	defer cancel()
	deadline := time.Now().Add(stepTime)
	search := eraseclient.NewKeySearch(t.Name, c.node.Schemas(), [][]byte{s.Key})
	step := formStep{Cursor: cursor{}}
	for n, l := range c.led(t) {
		if s.Cursor[n] == searchedToEnd {
			step.Cursor[n] = searchedToEnd
			continue
		}
		next, end := max(s.Cursor[n], l.bounds.Start), l.bounds.HighWatermark
		for next < end && time.Now().Before(deadline) {
			var unseen error
			after, _, err := c.fetch(t, n, next, end, func(e record.Entry, r *record.Record) bool {
				if !isControl(e) {
					unseen = search.See(ctx, r)
				}
				return unseen == nil && time.Now().Before(deadline)
			})
			if errors.Is(err, storage.ErrRemotePending) { // the next step asks again
				break
			}
			if err := errors.Join(err, unseen); err != nil {
				return nil, err
			}
			next = after
		}
		if next >= end {
			next = searchedToEnd
		}
		step.Cursor[n] = next
	}
	for _, f := range search.Forms {
		step.Forms = append(step.Forms, f.Bytes)
	}
	if search.Undecoded != nil {
		step.Undecoded = search.Undecoded.Error()
	}
	return []formStep{step}, nil
}

func (s formSearch) join(t *metadata.Topic, steps []formStep, gaps Gaps) (formSearch, error) {
	if len(gaps.Missing) > 0 {
		return s, unavailable("%s", gaps.Missing[0])
	}
	s.Cursor, s.Done = cursor{}, true
	for _, step := range steps {
		for n, next := range step.Cursor {
			s.Cursor[n] = next
			s.Done = s.Done && next == searchedToEnd
		}
		s.Forms, s.Undecoded = append(s.Forms, step.Forms...), cmp.Or(s.Undecoded, step.Undecoded)
	}
	if len(s.Cursor) < len(t.Partitions) {
		return s, unavailable("some partitions of %s are changing their leader: try again", t.Name)
	}
	slices.SortFunc(s.Forms, bytes.Compare)
	s.Forms = slices.CompactFunc(s.Forms, bytes.Equal)
	return s, nil
}
