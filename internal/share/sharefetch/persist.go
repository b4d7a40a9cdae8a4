package sharefetch

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/storage"
)

const (
	// saveDelay lets changes that nobody waits for join the write of the next acknowledgement.
	saveDelay = 100 * time.Millisecond
	// retryDelay is the pause after a failed load or write.
	retryDelay = 500 * time.Millisecond
	// saveTimeout bounds the wait for earlier writes and one's own.
	saveTimeout = 15 * time.Second
	// beforeAnyRecord is an offset that every leader has had since its leadership began.
	beforeAnyRecord = -1
)

// stateError is what a client is told of a share coordinator's result.
func stateError(r share.Result) error {
	code := kerr.UnknownServerError
	switch k := kerr.TypedErrorForCode(r.Code); k {
	case nil:
		return nil
	case kerr.CoordinatorNotAvailable, kerr.UnknownTopicOrPartition:
		code = k
	case kerr.FencedLeaderEpoch, kerr.FencedStateEpoch:
		code = kerr.NotLeaderForPartition
	}
	return &sharepartition.Error{Code: code, Reason: r.Reason()}
}

func (p *partition) call(ctx context.Context, op share.Op, s share.State) (share.State, error) {
	r := p.m.options.States.Do(ctx, op, share.Request{Key: p.key, State: s})[0]
	return r.State, stateError(r)
}

// recheck asks for a load. Nobody tells a leader that a group's offsets were altered or deleted. But the group is empty then,
// so its next member opens a new session. keeps I4
func (p *partition) recheck() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.loadsWanted++
}

// load reads the stored state, and uses it unless the state in memory continues it.
func (p *partition) load(r *replica.Partition) {
	p.saving.Lock()
	defer p.saving.Unlock()
	p.m.loads <- struct{}{}
	defer func() { <-p.m.loads }()
	p.mu.Lock()
	wanted := p.loadsWanted
	p.mu.Unlock()
	s, err := p.read(r)

	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.wake()
	if err != nil && p.loadErr == nil && p.m.ctx.Err() == nil {
		p.m.options.Log.Warn("failed to load share state", "group", p.key.GroupID, "partition", r.TopicPartition().String(), "error", err)
	}
	if errors.Is(err, kerr.CoordinatorNotAvailable) || errors.Is(err, storage.ErrRemotePending) { // in a fetch, their codes are fatal to Java's consumer
		err = &sharepartition.Error{Code: kerr.OffsetNotAvailable, Reason: err.Error()}
	}
	if p.loading, p.loadErr, p.retryAt = false, err, time.Now().Add(retryDelay); err != nil {
		return
	}
	p.loadsDone = wanted
	if p.state == nil || !p.state.continues(s) {
		p.state = s
	}
	p.scheduleBackoffs()
	p.startArchiving()
}

// continues reports whether s is the stored state with later changes. A group that was deleted and created again can have the same
// epochs and start offset, but has none of the dead letters and back-offs that kept s in memory.
func (s *loadedState) continues(stored *loadedState) bool {
	lostLetters := s.IsSaved(s.Version()) && len(s.DeadLetters()) > 0 && len(stored.DeadLetters()) == 0
	waiting, _ := s.Backoffs()
	lostDeliveries := s.IsSaved(s.Version()) && waiting > 0 && !stored.HasDeliveries()
	sameEpochs := s.leaderEpoch == stored.leaderEpoch && s.stateEpoch == stored.stateEpoch
	return sameEpochs && s.savedStart <= stored.savedStart && !lostLetters && !lostDeliveries
}

// read returns the stored state. If that has no start offset yet, it stores one. keeps I1, I2
func (p *partition) read(r *replica.Partition) (s *loadedState, err error) {
	_, epoch := r.Leader()
	if err := r.CheckLeader(epoch); err != nil {
		return nil, err
	}
	stored, err := p.call(p.m.ctx, share.Read, share.State{LeaderEpoch: int32(epoch)})
	if err != nil {
		return nil, err
	}
	c, tp := p.m.configOf(p.key.GroupID), r.TopicPartition()
	if stored.StartOffset == share.Unset {
		p.mu.Lock()
		p.unload() // any state in memory is from before a deletion
		p.mu.Unlock()
		if stored.StartOffset, err = firstOffset(r, c.offsetReset); err == nil {
			_, err = p.call(p.m.ctx, share.Write, share.State{StateEpoch: stored.StateEpoch, LeaderEpoch: int32(epoch), StartOffset: stored.StartOffset})
		}
		if err != nil {
			return nil, err
		}
	}
	if end := int64(r.Log().EndOffset()); stored.Advanced().StartOffset > end {
		p.m.options.Log.Warn("a share group's start offset is beyond the log end: reset it, or the group skips new records",
			"group", p.key.GroupID, "partition", tp.String(), "start_offset", stored.Advanced().StartOffset, "log_end_offset", end)
	}
	s = &loadedState{
		Partition:   sharepartition.New(c.Config, max(stored.StartOffset, 0), stored.Batches),
		leaderEpoch: epoch, stateEpoch: stored.StateEpoch, savedStart: stored.StartOffset,
	}
	// Counting from the load instead would starve workers that connect for less than the back-off. keeps I7
	ledFor, _ := r.StoredFor(beforeAnyRecord)
	s.ResumeBackoffs(time.Now().Add(-ledFor), time.Now())
	s.OnDeliveryLimit = func(records sharepartition.Range, member string) {
		p.m.undelivered.Add(records.Len())
		p.m.givenUp.add(time.Now(), GivenUp{Group: p.key.GroupID, Topic: tp.Topic, Records: records.Len()})
		p.m.options.OnDeliveryLimit(Undelivered{p.key.GroupID, member, tp.Topic, tp.Partition, records})
	}
	return s, nil
}

// save returns when the changes of s up to version are committed. If the coordinator is unavailable they are retried in the
// background. After any other failure the state is discarded and loaded again.
func (p *partition) save(s *loadedState, version int64) error {
	deadline := time.Now().Add(saveTimeout)
	p.saving.Lock()
	defer p.saving.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.IsSaved(version) {
		return nil
	} else if p.state != s {
		return kerr.NotLeaderForPartition
	}
	u := s.Unsaved()
	u.StateEpoch, u.LeaderEpoch = s.stateEpoch, int32(s.leaderEpoch)
	p.mu.Unlock()
	ctx, cancel := context.WithDeadline(p.m.ctx, deadline)
	_, err := p.call(ctx, share.Write, u.State)
	cancel()
	p.mu.Lock()
	switch {
	case err == nil:
		s.Saved(u)
		s.savedStart = u.StartOffset
	case errors.Is(err, kerr.CoordinatorNotAvailable) && p.state == s:
		p.schedule(time.Now().Add(retryDelay))
	default:
		p.unload()
	}
	return err
}
