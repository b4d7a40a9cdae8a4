package schemaregistry

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/guard"
)

// refreshInterval is how often a node reads the topic without a request.
const refreshInterval = 5 * time.Second

// A topicCopy is this node's copy of the topic.
type topicCopy struct {
	// current is nil until the topic has been read to its end once.
	current atomic.Pointer[state]

	// reads are those to the end of the topic. They guard loading.
	reads   *lock.Rounds
	loading *state // replaces current when it reaches the end; nil unless the topic is being read from its start
}

// Refresh keeps the copy recent until ctx ends, so that it has the schemas if the topic becomes unavailable.
// On a node that does not serve the API, it begins with the first validation.
func (r *Registry) Refresh(ctx context.Context) {
	if !r.options.Enabled {
		select {
		case <-r.needed:
		case <-ctx.Done():
			return
		}
	}
	for {
		s := r.copy.current.Load()
		if r.options.Image.Load().Topic(Topic) != nil || r.failure.Load() != nil || (s != nil && s.position().hasTopic()) {
			attempt, cancel := context.WithTimeout(ctx, requestTimeout)
			if _, err := r.catchUp(attempt); err != nil {
				r.noteFailure(err)
			}
			cancel()
		}
		if !timing.Sleep(ctx, timing.UntilTick(r.options.NodeID, refreshInterval)) {
			return
		}
	}
}

// catchUp returns a state with every record that was committed before the call. keeps I3
func (r *Registry) catchUp(ctx context.Context) (*state, error) {
	err := r.copy.reads.Run(ctx, func(ctx context.Context) error {
		if err := r.readToEnd(ctx); err != nil {
			return err
		}
		r.failure.Store(nil)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return r.copy.current.Load(), nil
}

// readToEnd continues the copy. It reads from the start for each new leader, whose log may differ after an unclean election,
// and after each loss of records.
func (r *Registry) readToEnd(ctx context.Context) error {
	c := &r.copy
	l, err := r.findLeader(ctx)
	if err != nil {
		return err
	}
	s := c.loading
	if s == nil {
		s = c.current.Load()
	}
	losses := lossesOf(r.options.Image.Load(), l.start.Topic)
	startOver := func() {
		s = newState(l.start)
		s.losses, c.loading = losses, s
	}
	if s == nil || !l.continues(s.position()) || !slices.Equal(s.losses, losses) {
		startOver()
	}
	for atEnd := !l.start.hasTopic(); !atEnd; {
		if err := ctx.Err(); err != nil {
			return errors.New("it is still being read")
		}
		atEnd, err = r.readOnce(ctx, l, s, s == c.loading)
		if errors.Is(err, errGap) {
			startOver()
		} else if err != nil {
			return err
		}
	}
	if s == c.loading {
		s.mu.Lock()
		s.passLosses(math.MaxInt64, r.reportDamage)
		s.mu.Unlock()
	}
	c.current.Store(s)
	c.loading = nil
	return nil
}

// readOnce reads and replays the next batches of the topic.
func (r *Registry) readOnce(ctx context.Context, l leader, s *state, gapsAllowed bool) (atEnd bool, _ error) {
	from := s.position()
	chunk, err := r.readFrom(ctx, l, from)
	switch {
	case err != nil:
		return false, err
	case chunk.End < from.Offset: // a disk was rolled back under the only replica
		return false, errGap
	case chunk.Damage != "":
		s.skip(chunk.SkipTo, chunk.Damage, r.reportDamage)
	case chunk.SkipTo > from.Offset && !gapsAllowed:
		return false, errGap
	case chunk.SkipTo > from.Offset:
		s.skipGap(chunk.SkipTo)
	default:
		if err := s.replay(chunk.batches, gapsAllowed, r.reportDamage); err != nil {
			return false, err
		}
	}
	next := s.position().Offset
	if next == from.Offset && next < chunk.End {
		return false, errors.New("its leader returned no records")
	}
	return next >= chunk.End, nil
}

func (r *Registry) reportDamage(d Damage) {
	guard.SkipRecord.Warn(r.options.Log, "the schema registry skips a damaged record",
		"topic", Topic, "offset", d.Offset, "error", d.Problem)
}
