package scrub

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A file of another partition has valid batches, and may have the right offsets. Only other replicas can show that they are wrong.

var errForeign = errors.New("other replicas have other records at its offsets: the file may be of another partition")

// askPause is the pause before replicas that did not answer are asked again.
const askPause = 10 * time.Second

// checkFirstBatches asks the replicas in the ISR for the first batch of each segment.
func (s *Scrubber) checkFirstBatches(ctx context.Context, p *replica.Partition) {
	const needed = 2
	log, meta := p.Log(), p.Metadata()
	if log == nil || p.Gone() || len(meta.Replicas) <= needed {
		return
	}
	inSync := slices.DeleteFunc(s.sources(p, meta), func(source Source) bool { return !source.InSync })
	for _, segment := range log.LogSegments() {
		foreign, decided := isForeign(ctx, log, segment, inSync, needed)
		if foreign {
			s.markDamaged(p, log, segment, errForeign)
		}
		if !decided {
			s.mu.Lock()
			s.unasked[p] = true
			s.mu.Unlock()
			return
		}
	}
}

// askAgain repeats the checks that got too few answers. keeps I11
func (s *Scrubber) askAgain(ctx context.Context) {
	for timing.Sleep(ctx, askPause) {
		s.mu.Lock()
		due := s.unasked
		s.unasked = map[*replica.Partition]bool{}
		s.mu.Unlock()
		for p := range due {
			s.checkFirstBatches(ctx, p)
		}
	}
}

// isForeign reports whether a number of sources contradict the first batch of a segment, and none has that batch. It is not decided if
// too few have answered. keeps I10
func isForeign(ctx context.Context, log *storage.Log, segment *storage.Segment, sources []Source, needed int) (foreign, decided bool) {
	if len(sources) < needed || segment.Size() == 0 {
		return false, segment.Size() == 0
	}
	own := firstHeader(log, segment)
	if own == nil {
		return false, true
	}
	decided = true
	for _, source := range sources {
		e, err := (&batchReader{fetch: source.Fetch}).at(ctx, max(own.BaseOffset(), log.StartOffset()))
		decided = decided && (err == nil || errors.Is(err, ErrLacks))
		if err != nil || e.Magic() < 2 || e.LeaderEpoch() != own.LeaderEpoch() || e.BaseOffset() > own.LastOffset() {
			continue
		}
		if !contradicts(own, e.Batch()) {
			return false, true
		}
		needed--
	}
	return needed <= 0, decided || needed <= 0
}

// firstHeader returns the header of a segment's first batch that is not deleted, or nil if it cannot be read. A scan reports why.
func firstHeader(log *storage.Log, segment *storage.Segment) record.Batch {
	from := max(segment.BaseOffset(), log.StartOffset())
	d, err := log.Read(from, storage.ReadOptions{MaxBytes: record.HeaderSize, Limit: log.EndOffset(), MinOneBatch: true})
	defer d.Release()
	if err != nil || d.Segment() != segment || d.Size < record.HeaderSize {
		return nil
	}
	header := make(record.Batch, record.HeaderSize)
	if logfile.ReadFull(d.Regions[0].File, header, d.Regions[0].Pos) != nil || header.Magic() < 2 {
		return nil
	}
	return header
}

// contradicts reports whether two batches that share an offset and a leader epoch differ by more than compaction explains.
func contradicts(a, b record.Batch) bool {
	switch {
	case a.Count() == 0 || b.Count() == 0: // it may stand for lost records
		return false
	case a.BaseOffset() != b.BaseOffset(), a.LastOffset() != b.LastOffset(), a.ProducerID() != b.ProducerID():
		return true
	}
	compacted := int64(a.Count()) <= int64(a.LastOffset()-a.BaseOffset()) // each replica compresses such a batch in its own way
	rewritten := compacted || a.Count() != b.Count() || a.HasDeleteHorizon() || b.HasDeleteHorizon()
	return !rewritten && a.CRC() != b.CRC()
}
