package replica

import (
	"context"
	"errors"
	"path"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/storage"
)

// While a partition has no leader, each broker describes its log to the controller, which may have to elect the best one.
// A replica that an election went without describes its log before it follows the winner, because that may rule out a loss.

const (
	// logReportInterval is the pause before a report is repeated. The controller does not store it, and may be replaced.
	logReportInterval = time.Second
	logReportTimeout  = 10 * time.Second
)

// EventElectionDropped is the kind of the event that names committed records which an election removed.
const EventElectionDropped storage.EventKind = "election-dropped"

func (m *Manager) runLogReports() {
	var repeat <-chan time.Time
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.logsDue:
		case <-repeat:
		}
		repeat = nil
		if m.reportLogs() {
			repeat = time.After(logReportInterval)
		}
	}
}

// reportLogs describes the logs that the controller needs, and reports whether there are any.
func (m *Manager) reportLogs() (needed bool) {
	var answers []logelection.Answer
	directories := m.directoryIDs()
	for _, p := range m.known() {
		if p.owesAnswer(p.state.Load()) {
			needed = true
			if a, ok := p.describeLog(directories); ok {
				answers = append(answers, a)
			}
		}
	}
	ctx, cancel := context.WithTimeout(m.ctx, logReportTimeout)
	defer cancel()
	for chunk := range slices.Chunk(answers, partitionsPerRequest) {
		err := m.o.ReportLogs(ctx, &logelection.Report{Broker: m.o.NodeID, BrokerEpoch: m.o.BrokerEpoch(), Answers: chunk})
		if err != nil && !errors.Is(err, logelection.ErrNoComparison) {
			m.o.Log.Debug("cannot describe logs to the controller", "error", err)
			break
		}
		for _, a := range chunk {
			if p := m.PartitionByID(a.TopicID, a.Partition); p != nil && a.Log != nil {
				p.describedIn.Store(int32(a.LeaderEpoch))
			}
		}
	}
	return needed
}

// owesAnswer reports whether the controller needs a description of the log. Meanwhile the replica follows no leader. keeps I16
func (p *Partition) owesAnswer(s *state) bool {
	switch {
	case s.gone || len(s.meta.Replicas) < 2:
		return false
	case s.leader < 0:
		return true
	case slices.Contains(s.meta.ISR, p.nodeID):
		return false
	}
	last := s.meta.LastISR()
	return slices.Contains(last.Unheard, p.nodeID) && Epoch(p.describedIn.Load()) < last.Unclean.Epoch
}

// describeLog returns false if no answer is needed by now, or if a durable log waits for an fsync. keeps I16, I17
func (p *Partition) describeLog(directories map[string]kmeta.UUID) (logelection.Answer, bool) {
	p.mu.RLock() // so that no new leader epoch begins meanwhile
	defer p.mu.RUnlock()
	s := p.state.Load()
	a := logelection.Answer{TopicID: p.id, Partition: p.tp.Partition, LeaderEpoch: s.leaderEpoch}
	if owes := p.owesAnswer(s); !owes || !s.healthy() {
		return a, owes
	}
	if s.log.SafeEnd() < s.log.EndOffset() { // it could be elected for records that a power loss then removes
		return a, false
	}
	var epochs []logelection.EpochStart
	for _, e := range s.log.Epochs() {
		if e.Epoch <= s.leaderEpoch { // a later one comes from a damaged header, and would beat every sound log
			epochs = append(epochs, logelection.EpochStart{Epoch: e.Epoch, Start: e.StartOffset})
		}
	}
	start := s.log.StartOffset()
	log := logelection.Describe(start, max(p.HighWatermark(), start), s.log.EndOffset(), epochs)
	log.Lost, log.Fsynced = s.duties.marked, vouches(s.log)
	log.InDoubt, log.Torn, log.Unused = s.log.InDoubt(), s.log.Torn(), p.unused.Load() && log.End == 0
	_, impossibleEpoch := impossibleEpochStart(s.log, s.leaderEpoch)
	log.Damaged = impossibleEpoch || !s.log.Whole()
	if s.committedTo > log.End {
		log.CommittedTo = s.committedTo
	}
	a.Log, a.Directory = &log, directories[path.Dir(s.log.Dir())]
	return a, true
}
