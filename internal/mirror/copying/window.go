package copying

import (
	"cmp"
	"context"
	"hash/crc32"
	"math"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/transfer"
)

// A fetcher has one request under way, and TCP's buffers bound its connection. So a distant source needs more fetchers, and larger fetches.

const (
	// windowPerMillisecond is what each millisecond of the round trip adds to the fetches, up to windowMax.
	windowPerMillisecond, windowMax = 400 << 10, 32 << 20
	// windowShare bounds the window as a part of the memory limit. It is in memory as a response, in the queues and as garbage.
	windowShare = 32
	// connectionBytes is what Linux lets one connection have under way by default.
	connectionBytes = 4 << 20
	// transferTime is how long a response should take at most, so that a narrow link keeps small ones.
	transferTime = time.Second
)

// A window says how much is fetched at once. The zero value is for a local source.
type window struct {
	roundTrip time.Duration
	bytes     int // what all fetchers together may add to FetchBytes
	extra     int // the fetchers of each broker beyond the first
}

// measureWindow takes a rate of 0 for no limit.
func measureWindow(ctx context.Context, s *mirror.Site, bytesPerSecond int64) (w window, _ error) {
	const probes = 3
	w.roundTrip = mirror.QuickTimeout
	for range probes {
		began := time.Now()
		if _, err := s.Quick.AnyBroker().Brokers(ctx); err != nil {
			return window{}, s.Blame(err)
		}
		w.roundTrip = min(w.roundTrip, time.Since(began))
	}
	perMillisecond := min(cmp.Or(2*bytesPerSecond, math.MaxInt64)/1000, windowPerMillisecond)
	w.bytes = int(max(min(w.roundTrip.Milliseconds()*perMillisecond, windowMax, memory.Limit()/windowShare)-mirror.FetchBytes, 0))
	w.extra = w.bytes / connectionBytes / len(*s.Addresses.Load())
	return w, nil
}

// fetcherOf spreads the partitions of a broker over its fetchers.
func (w window) fetcherOf(l transfer.Log) workerKey {
	return workerKey{l.Leader, int(crc32.ChecksumIEEE([]byte(l.Topic))>>16+uint32(l.Partition)) % (1 + w.extra)}
}

// nextSize returns the size of a fetch from the rate of the one before.
func (w window) nextSize(fetchers, fetched int, took time.Duration) int32 {
	inTime := int64(fetched) * int64(transferTime) / int64(max(took-w.roundTrip, time.Millisecond))
	return int32(min(max(inTime, int64(mirror.FetchBytes/(1+w.extra))), int64(mirror.FetchBytes+w.bytes/max(fetchers, 1))))
}
