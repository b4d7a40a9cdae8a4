package lostrecords

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/quire-log/quire/internal/record"
)

// Each loss has a producer id of its own, so that the leader recognises a batch that a retry or a second command sends again.
// No cluster allocates these ids: they lie between those of a recovered quorum and those of a restored backup.
const firstRestorer = 1 << 47

func restorerOf(lossID string) int64 {
	return firstRestorer + int64(crc32.ChecksumIEEE([]byte(lossID)))
}
func isRestorer(producer int64) bool { return producer>>32 == firstRestorer>>32 }

// Take visits the chosen records of a copy's batch, each with its Header. A record is valid only during its visit.
func (s *Selection) Take(b record.Batch, visit func(*record.Record) error) error {
	return s.eachRecord(b, func(r *record.Record) error {
		l := s.lost[origin(b, r)]
		if l == nil || l.disposition != Restored || l.wasTaken || b.IsControl() {
			return nil
		}
		l.wasTaken = true
		restored := *r
		header := record.Header{Key: Header, Value: fmt.Appendf(nil, "%d:%d", l.at.epoch, l.at.offset)}
		restored.Headers = append(slices.Clip(r.Headers), header)
		return visit(&restored)
	})
}

// Producer returns the producer id of the restored records, and the sequence that continues an earlier restore.
func (s *Selection) Producer() (id int64, sequence int32) { return s.producer, s.nextSequence }
