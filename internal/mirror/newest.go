package mirror

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
)

// A broker that is cut off from its controller, or whose disk hangs, keeps answering from old metadata. Quire's brokers say how new
// theirs is. For other brokers, the leader epochs show it. keeps I11

// viewsAtOnce bounds the copies of all metadata that are in memory.
const viewsAtOnce = 8

// FindNewest directs further requests to the broker with the newest metadata, and returns the newest and the oldest offset.
// A broker that does not answer in time is passed over.
func (s *Site) FindNewest(ctx context.Context) (newest, oldest int64) {
	if s.Brokers == 0 {
		return 0, 0
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	addresses := *s.Addresses.Load()
	answers := scatter.Ask(addresses, len(addresses), func(address string) (*private.BackupResponse, error) {
		return s.Quick.AskPrivate(ctx, address, private.BackupRequest{Op: private.BackupMetadata})
	}).Gather()
	best, oldest := -1, math.MaxInt64
	for i, a := range answers {
		if a.Err != nil {
			continue
		}
		if oldest = min(oldest, a.Value.MetadataOffset); a.Value.MetadataOffset > newest {
			best, newest = i, a.Value.MetadataOffset
		}
	}
	if best >= 0 {
		s.Favor(answers[best].From)
		s.outOfService.Store(&answers[best].Value.OutOfService)
	}
	return newest, oldest
}

func (s *Site) Favor(address string) {
	s.Quick.Prefer(address)
	s.Prefer(address)
}

// askAllBrokers returns the newest view that any broker has, and directs further requests there. Each of its brokers has answered.
func (s *Site) askAllBrokers(ctx context.Context, v *client.View) (*client.View, error) {
	var mu sync.Mutex
	newest := v
	answers := scatter.Ask(Sorted(v.Addresses(), s.Seeds), viewsAtOnce, func(address string) (struct{}, error) {
		limit := QuickTimeout
		if !slices.Contains(v.Addresses(), address) { // a seed may be gone for good
			limit = time.Second
		}
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		other, err := s.Quick.At(address).View(ctx)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err != nil:
		case IsNewer(other, address, newest):
			newest = other
			s.Favor(address)
		case hasHigherEpoch(other, newest):
			err = errors.New("it names other leaders")
		}
		return struct{}{}, err
	}).Gather()
	unasked := newest.Addresses()
	for _, a := range answers {
		if a.Err != nil && slices.Contains(unasked, a.From) {
			return nil, client.Transientf("the %s: broker %s has not confirmed the leaders: %v", s.Side, a.From, a.Err)
		}
		unasked = slices.DeleteFunc(unasked, func(address string) bool { return address == a.From })
	}
	if len(unasked) > 0 {
		return nil, client.Transientf("the %s has the new broker %s", s.Side, unasked[0])
	}
	return newest, nil
}

// IsNewer reports whether the view of the broker at an address is newer than another.
func IsNewer(v *client.View, address string, than *client.View) bool {
	switch {
	case v.ClusterID != than.ClusterID || len(v.Brokers) == 0 || hasHigherEpoch(than, v):
		return false
	case hasHigherEpoch(v, than):
		return true
	case !slices.Contains(than.Addresses(), address): // it may be fenced
		return false
	case len(v.Brokers) != len(than.Brokers): // a fenced broker still lists itself
		return len(v.Brokers) < len(than.Brokers)
	}
	return countPartitions(v) > countPartitions(than)
}

func hasHigherEpoch(v, than *client.View) bool {
	for name, t := range v.Topics {
		other := than.Topics[name]
		if other == nil || other.TopicID != t.TopicID {
			continue
		}
		for n := range min(len(t.Partitions), len(other.Partitions)) {
			if t.Partitions[n].LeaderEpoch > other.Partitions[n].LeaderEpoch {
				return true
			}
		}
	}
	return false
}

func countPartitions(v *client.View) (n int) {
	for _, t := range v.Topics {
		n += len(t.Partitions)
	}
	return n
}
