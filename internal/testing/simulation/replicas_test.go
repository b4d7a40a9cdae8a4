package simulation

import (
	"errors"
	"iter"
	"slices"
	"testing/synctest"

	"github.com/quire-log/quire/internal/storage"
)

// checkReplicas compares the running replicas with each other, and with all that any replica has ever shown as committed.
func (s *schedule) checkReplicas() {
	synctest.Wait()
	img, current := s.image(), s.controller() > 0
	for _, id := range s.ids() {
		// A leader learns of a smaller ISR before any image shows it.
		current = current && (s.node(id) == nil || s.node(id).Quorum().End <= img.Offset()+1)
	}
	for _, id := range s.brokers {
		if s.node(id) != nil && s.replica(id, ledgerTopic) != nil && s.replica(id, ledgerTopic).Log() != nil {
			s.checkLedgerReplica(id)
		}
	}
	for _, topic := range topics {
		logs := map[int32][]stored{}
		for _, id := range s.brokers {
			if s.node(id) != nil && s.replica(id, topic) != nil && s.replica(id, topic).Log() != nil {
				logs[id] = s.checkReplica(id, topic)
			}
		}
		p, committed := s.partition(topic), s.committedRecords[topic]
		for _, id := range slices.Concat(p.ISR, p.ELR) {
			if log, runs := logs[id]; current && runs && !slices.Equal(log[:min(len(log), len(committed))], committed) {
				s.t.Fatalf("SAFETY: %s: broker %d lacks some of %d committed records, but the partition is %+v", topic, id, len(committed), *p)
			}
		}
	}
}

// checkLedgerReplica checks the abort indexes of a compacted log. A failing disk leaves segments that count as damaged until their repair.
// A read cannot pass a gap at the end of such a segment, because it cannot know that compaction has made it.
func (s *schedule) checkLedgerReplica(id int32) {
	log := s.replica(id, ledgerTopic).Log()
	awaitsRepair := !log.Whole()
	records, err := readLog(log, log.LocalStartOffset())
	if awaitsRepair && errors.As(err, new(*storage.CorruptError)) {
		return
	}
	s.must(err)
	s.must(s.checkAborts(id, log, records))
}

// checkReplica returns the replica's log.
func (s *schedule) checkReplica(id int32, topic string) []stored {
	p, log := s.replica(id, topic), s.logOf(id, topic)
	for i, r := range log {
		if epoch := p.Log().Epochs().At(storage.Offset(r.offset)); epoch != r.epoch {
			s.t.Fatalf("SAFETY: %s: the epoch cache of broker %d has epoch %d for %+v", topic, id, epoch, r)
		}
		committed := r.offset < int64(p.HighWatermark())
		if committed && i == len(s.committedRecords[topic]) {
			s.committedRecords[topic] = append(s.committedRecords[topic], r)
		}
		if known := s.committedRecords[topic]; committed && known[i] != r {
			s.t.Fatalf("SAFETY: %s: broker %d has %+v below its high watermark, but %+v was committed", topic, id, r, known[i])
		}
	}
	s.checkProducers(id, p.Log(), log)
	s.must(s.checkAborts(id, p.Log(), log))
	return log
}

// withMarkers yields each data record of a log, from the last, with its producer's next marker or the zero value.
func withMarkers(records []stored) iter.Seq2[stored, stored] {
	return func(yield func(r, marker stored) bool) {
		next := map[int64]stored{}
		for _, r := range slices.Backward(records) {
			if r.marker {
				next[r.producer] = r
			} else if !yield(r, next[r.producer]) {
				return
			}
		}
	}
}

// checkAborts compares a replica's abort indexes with the markers in a scan of its log. The error is that of reading an index.
func (c *cluster) checkAborts(id int32, log *storage.Log, records []stored) error {
	for r, marker := range withMarkers(records) {
		if !r.transactional {
			continue
		}
		if marker.producerEpoch > r.producerEpoch+1 { // each transaction has its own epoch, and its marker the next
			c.t.Fatalf("SAFETY: %s: broker %d has %+v without its marker; the next is %+v", log.Partition(), id, r, marker)
		}
		listed, err := log.AbortedTransactions(storage.Offset(r.offset), storage.Offset(r.offset+1))
		if err != nil {
			return err
		}
		aborted := slices.ContainsFunc(listed, func(t storage.AbortedTransaction) bool { return t.ProducerID == r.producer })
		if aborted != (marker.value == "ABORT") {
			c.t.Fatalf("SAFETY: %s: broker %d lists the aborts %v at %+v, whose marker is %q", log.Partition(), id, listed, r, marker.value)
		}
	}
	return nil
}

// checkProducers compares a replica's producer state and last stable offset with a replay of its log.
func (c *cluster) checkProducers(id int32, log *storage.Log, records []stored) {
	topic := log.Partition()
	last, open := map[int64]stored{}, map[int64]int64{}
	for _, r := range records {
		if r.marker {
			delete(open, r.producer)
		} else if _, began := open[r.producer]; r.transactional && !began {
			open[r.producer] = r.offset
		}
		if before, ok := last[r.producer]; r.marker && ok && before.producerEpoch == r.producerEpoch {
			r.sequence = before.sequence // only a new epoch resets it
		}
		last[r.producer] = r
	}
	delete(last, plain.id)
	for producer, r := range last {
		if got, ok := log.Producers().Get(producer); !ok || got.ProducerEpoch != r.producerEpoch || got.LastSequence != r.sequence {
			c.t.Fatalf("SAFETY: %s: broker %d has the producer state %+v after %+v", topic, id, got, r)
		}
	}
	if n := len(log.Producers().All()); n != len(last) {
		c.t.Fatalf("SAFETY: %s: broker %d knows %d producers, but its log has %d", topic, id, n, len(last))
	}
	stable := log.EndOffset()
	for _, first := range open {
		stable = min(stable, storage.Offset(first))
	}
	if got := log.LastStableOffset(log.EndOffset()); got != stable {
		c.t.Fatalf("SAFETY: %s: broker %d has last stable offset %d, and %d by its log", topic, id, got, stable)
	}
}
