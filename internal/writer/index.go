package writer

import (
	"cmp"
	"errors"
	"hash/maphash"
	"slices"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/record/partitioner"
)

var errIndexFull = errors.New("the index is full")

// An index says which partitions have a key. Several goroutines may fill it.
type index struct {
	partitions, keysMax int
	seed                maphash.Seed
	sampled             atomic.Int32 // partitions

	mu       lock.Mutex
	places   map[uint64][]place // by the hash of a key, the newest first
	fit      partitioner.Fit    // counts a key once for each partition
	bytes    int
	complete bool // it has every key of the topic
}

type place struct {
	partition int32
	timestamp int64 // of the key's newest record there
}

func newIndex(partitions, keysMax int) *index {
	return &index{partitions: partitions, keysMax: keysMax, seed: maphash.MakeSeed(), places: map[uint64][]place{}}
}

func (x *index) add(r logs.Record, partition int32) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.bytes += len(r.Key) + len(r.Value); x.bytes>>10 > x.keysMax || x.fit.Keys >= x.keysMax {
		return errIndexFull
	}
	if r.Key == nil {
		return nil
	}
	hash := maphash.Bytes(x.seed, r.Key)
	places := x.places[hash]
	if i := slices.IndexFunc(places, func(p place) bool { return p.partition == partition }); i >= 0 {
		places[i].timestamp = max(places[i].timestamp, r.Timestamp)
	} else {
		places = append(places, place{partition, r.Timestamp})
		x.fit.Add(r.Key, int(partition), x.partitions)
	}
	slices.SortFunc(places, func(a, b place) int {
		return cmp.Or(cmp.Compare(b.timestamp, a.timestamp), cmp.Compare(a.partition, b.partition))
	})
	x.places[hash] = places
	return nil
}

func (x *index) partitionsOf(key []byte) (partitions []int32) {
	for _, p := range x.places[maphash.Bytes(x.seed, key)] {
		partitions = append(partitions, p.partition)
	}
	return partitions
}
