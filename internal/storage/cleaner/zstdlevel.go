package cleaner

import (
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

const (
	sampleBatches = 8
	// sampleBytes of each decompressed batch are compressed at both levels.
	sampleBytes    = 32 << 10
	sampleBatchMax = 1 << 20 // larger batches are skipped

	zstdFast = 1
	// zstdFastTolerance is how much larger, in percent, the output of zstdFast may be.
	zstdFastTolerance = 2
)

// chooseZstdLevel returns the level for rebuilt zstd batches; 0 is Kafka's default. It is zstdFast, which saves a quarter of the time, if
// that makes the first batches of evenly spaced segments hardly larger. So the same log is always cleaned in the same way.
func (c *cleanRound) chooseZstdLevel(segs []*storage.Segment) int {
	if c.cfg.Recompress && c.cfg.Codec == record.Zstd && !record.IsDefaultZstd(c.cfg.CompressionLevel) {
		return c.cfg.CompressionLevel // the topic's compression.zstd.level
	}
	samples := zstdSamples(segs)
	fast, usual := 0, 0
	for _, plain := range samples {
		for level, sum := range map[int]*int{zstdFast: &fast, record.DefaultLevel: &usual} {
			b, err := record.Compress(nil, plain, record.Zstd, level)
			if err != nil {
				return 0
			}
			*sum += len(b)
		}
	}
	if len(samples) > 0 && fast*100 <= usual*(100+zstdFastTolerance) {
		return zstdFast
	}
	return 0
}

// zstdSamples returns the decompressed beginnings of up to sampleBatches zstd batches.
func zstdSamples(segs []*storage.Segment) (samples [][]byte) {
	step := max(1, (len(segs)+sampleBatches-1)/sampleBatches)
	for i := 0; i < len(segs); i += step {
		e := firstEntry(segs[i])
		if e == nil || e.Codec() != record.Zstd || e.Magic() != 2 {
			continue
		}
		if plain, err := record.Decompress(nil, e.Batch().Payload(), record.Zstd, sampleBatchMax); err == nil {
			samples = append(samples, plain[:min(len(plain), sampleBytes)])
		}
	}
	return samples
}

// level returns the compression level at which b is rebuilt.
func (c *cleanRound) level(b record.Batch) int {
	if b.Codec() == record.Zstd {
		return c.zstdLevel
	}
	return 0
}

// firstEntry reads the first entry of a segment, unless it is large or cannot be read.
func firstEntry(s *storage.Segment) record.Entry {
	f, err := s.Acquire()
	if err != nil {
		return nil
	}
	defer s.Release()
	b := make([]byte, record.MinEntry)
	if logfile.ReadFull(f, b, 0) != nil {
		return nil
	}
	size, err := record.EntrySize(b)
	if err != nil || size > sampleBatchMax || size > s.Size() {
		return nil
	}
	b = make([]byte, size)
	if logfile.ReadFull(f, b, 0) != nil {
		return nil
	}
	e, err := record.FirstEntry(b)
	if err != nil || e.Check() != nil {
		return nil
	}
	return e
}
