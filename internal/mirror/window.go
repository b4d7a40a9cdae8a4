package mirror

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
)

// A fetcher has one request under way, so a distant source needs larger ones.

const (
	// windowPerMillisecond is what each millisecond of the round trip adds to the fetches, up to windowMax.
	windowPerMillisecond, windowMax = 400 << 10, 32 << 20
	// windowShare bounds the window as a part of the memory limit. It is in memory as a response, in the queues and as garbage.
	windowShare = 32
	// fetchTime is how long a fetch should take at most, so that a narrow link keeps small ones.
	fetchTime = time.Second / 2
)

// measureWindow returns a copier's window.
func (s *site) measureWindow(ctx context.Context) (int, error) {
	const probes = 3
	roundTrip := quickTimeout
	for range probes {
		began := time.Now()
		if _, err := s.quick.AnyBroker().Brokers(ctx); err != nil {
			return 0, s.blame(err)
		}
		roundTrip = min(roundTrip, time.Since(began))
	}
	return int(max(min(roundTrip.Milliseconds()*windowPerMillisecond, windowMax, memory.Limit()/windowShare)-fetchBytes, 0)), nil
}

// resize sets the size of the next fetch from the rate of the last. mu is held.
func (f *fetcher) resize(fetched int, took time.Duration) {
	inTime := int64(fetched) * int64(fetchTime) / int64(max(took, time.Millisecond))
	f.size = int32(min(max(inTime, fetchBytes), int64(fetchBytes+f.window/max(len(f.fetchers), 1))))
}
