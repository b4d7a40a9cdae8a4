package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// After a crash, a replica with the fsync mark still has every record that it acknowledged, so an election need not wait for the
// other replicas. The topic's present settings cannot say that: fsync may have been turned on only after the crash. keeps I18
// A log without fsync gets the cache mark instead, which says the same after a kill.

// vouches reports whether a log has every record that it acknowledged, unless it is in doubt.
func vouches(log *storage.Log) bool { return log.FsyncMarked() || log.CacheMarked() }

// wantsFsyncMark reports whether the log lacks the mark or is in doubt, and should be marked once it is fsynced up to s.unsyncedTo.
func (p *Partition) wantsFsyncMark(s *state) bool {
	if len(s.meta.Replicas) < 2 || !s.healthy() || s.gone {
		return false
	}
	marked := s.log.FsyncMarked() || (s.log.CacheMarked() && !s.log.Durable())
	inSync := s.meta.Leader >= 0 && slices.Contains(s.meta.ISR, p.nodeID)
	return inSync && s.completeness == complete && (!marked || s.log.InDoubt() || s.log.Torn())
}

// addFsyncMark stores the mark if it is due. mu is held.
func (p *Partition) addFsyncMark(s *state) {
	if !p.wantsFsyncMark(s) || s.log.SafeEnd() < min(s.unsyncedTo, s.log.EndOffset()) {
		return
	}
	err := s.log.EndDoubt()
	if s.log.Durable() {
		err = errors.Join(err, s.log.SetFsyncMark(true))
	} else {
		err = errors.Join(err, s.log.MarkCached())
	}
	if err != nil { // checkPartitions tries again
		p.m.o.Log.Debug("cannot mark a log as fsynced", "partition", p.tp.String(), "error", err)
	}
}

// retryFsyncMark stores the mark if it has become due, and reports whether none is still wanted.
func (p *Partition) retryFsyncMark() (done bool) {
	if !p.wantsFsyncMark(p.state.Load()) {
		return true
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	s := p.state.Load()
	p.addFsyncMark(s)
	return !p.wantsFsyncMark(s)
}

// setConfig changes a log's settings. The mark goes before the log can acknowledge a record without an fsync. mu is held.
func (p *Partition) setConfig(s *state, log *storage.Log, c storage.Config) {
	if !c.Durable() {
		if err := log.SetFsyncMark(false); err != nil {
			p.m.o.Log.Error("cannot turn fsync off for a partition", "partition", p.tp.String(), "error", err)
			c.FlushMessages = 1
		}
	}
	wasDurable := log.Durable()
	log.SetConfig(c)
	if !wasDurable {
		s.unsyncedTo = log.EndOffset()
	}
	p.addFsyncMark(s)
}

// reportDoubt turns the doubt of an only replica into a possible loss, because no election will judge it. mu is held.
func (p *Partition) reportDoubt(s *state) {
	if len(s.meta.Replicas) > 1 || !s.log.InDoubt() {
		return
	}
	var err error
	if p.m.o.Logs.Shortfall(p.tp).Kind == logdir.NoLoss { // any other has its own report
		err = p.ReportLoss(metadata.Loss{
			From: s.log.EndOffset(), To: metadata.UnknownOffset, Epoch: s.leaderEpoch, Cause: metadata.LossLogShorter,
			Detail: fmt.Sprintf("on broker %d, the only replica: the last write before a crash is damaged", p.nodeID),
		})
	}
	if err == nil {
		err = s.log.EndDoubt()
	}
	if err != nil {
		p.m.o.Log.Error("cannot record a possible loss of the last write", "partition", p.tp.String(), "error", err)
	}
}
