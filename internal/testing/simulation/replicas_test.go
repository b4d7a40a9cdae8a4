package simulation

import (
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

// checkReplica returns the replica's log.
func (s *schedule) checkReplica(id int32, topic string) []stored {
	p, log := s.replica(id, topic), s.logOf(id, topic)
	for i, r := range log {
		if epoch := p.Log().EpochAt(storage.Offset(r.offset)); epoch != r.epoch {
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
	s.checkProducers(id, topic, log)
	return log
}

// checkProducers compares a replica's producer state and last stable offset with a replay of its log.
func (s *schedule) checkProducers(id int32, topic string, records []stored) {
	log := s.replica(id, topic).Log()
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
		if got, ok := log.Producer(producer); !ok || got.ProducerEpoch != r.producerEpoch || got.LastSequence != r.sequence {
			s.t.Fatalf("SAFETY: %s: broker %d has the producer state %+v after %+v", topic, id, got, r)
		}
	}
	if n := len(log.Producers()); n != len(last) {
		s.t.Fatalf("SAFETY: %s: broker %d knows %d producers, but its log has %d", topic, id, n, len(last))
	}
	stable := log.EndOffset()
	for _, first := range open {
		stable = min(stable, storage.Offset(first))
	}
	if got := log.LastStableOffset(log.EndOffset()); got != stable {
		s.t.Fatalf("SAFETY: %s: broker %d has last stable offset %d, and %d by its log", topic, id, got, stable)
	}
}
