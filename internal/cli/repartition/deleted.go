package repartition

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
)

// Compaction can remove a tombstone from the source before it is copied. The copy of the key's value would then live for ever.
// No config shows whether that happened, because it may have been changed and changed back. The logs show it: the last copied
// record of the key is a value that has left the source, and the source has no later record of the key.

// removedPerCheck bounds the copies of removed records that are held in memory at once.
const removedPerCheck = 1 << 20

// checkDeletedKeys fails if the target has a value for a key that was deleted in the source. It reads nothing unless the copy
// has passed offsets without a record since the last check, or keys were erased, whose records it may have read ahead. keeps I6
func (j *job) checkDeletedKeys(ctx context.Context) (err error) {
	stamp := ""
	if !j.Follow { // which would see each erasure before that has reached the target
		if stamp, err = j.erasureStamp(ctx); err != nil {
			return err
		}
	}
	if j.state.Gaps == j.state.GapsChecked && (stamp == "" || stamp == j.state.ErasuresChecked) {
		return nil
	}
	// The markers of a transaction are written before the next one begins, so after this one all that was copied can be read.
	if err := j.commit(&state{}, nil); err != nil {
		return err
	}
	starts, err := j.offsets(ctx, j.source, client.LogStart)
	if err != nil {
		return err
	}
	source := &merge{job: j, share: j.readBytes / len(starts)}
	for p, start := range starts {
		source.all = append(source.all, &cursor{span: span{topic: j.source, partition: p, from: start, to: j.state.Positions[p]}})
	}
	var removed []origin
	err = j.eachOrigin(ctx, func(o origin) error {
		if o.sourceOffset < starts[o.source] {
			return nil // retention or DeleteRecords removed it, and no tombstone
		}
		present, err := source.skipTo(ctx, source.all[o.source], o.sourceOffset)
		if errors.Is(err, errDeleted) {
			return fmt.Errorf("retention deleted records of %s while it was checked for deleted keys: run the command again", j.Source)
		}
		if err != nil || present {
			return err
		}
		removed = append(removed, o)
		if len(removed) < j.removedPerCheck {
			return nil
		}
		err = j.checkReplaced(ctx, removed)
		removed = removed[:0]
		return err
	})
	if err != nil {
		return err
	}
	if err := j.checkReplaced(ctx, removed); err != nil {
		return err
	}
	return j.commit(&state{GapsChecked: j.state.Gaps, ErasuresChecked: stamp}, nil)
}

// A keyHash stands for a key. With 128 bits, two keys of a topic do not share one.
type keyHash [2]uint64

var keySeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

func hashKey(key []byte) keyHash {
	return keyHash{maphash.Bytes(keySeeds[0], key), maphash.Bytes(keySeeds[1], key)}
}

// checkReplaced fails unless each of the removed records is a tombstone, or has a later record of its key.
func (j *job) checkReplaced(ctx context.Context, removed []origin) error {
	byTarget := map[int][]origin{}
	for _, o := range removed {
		byTarget[o.target] = append(byTarget[o.target], o)
	}
	unreplaced := map[keyHash]origin{}
	for _, origins := range byTarget {
		if err := j.findUnreplaced(ctx, origins, unreplaced); err != nil {
			return err
		}
	}
	if err := j.dropReplacedInSource(ctx, unreplaced); err != nil {
		return err
	}
	for _, o := range unreplaced {
		return j.hopeless("a key was deleted from %s, and its tombstone was compacted away or the key was erased before the copy got there, so %s-%d "+
			"still has its value at offset %d. If the key was erased, run quire erase for %[1]s again, and then this command. "+
			"Otherwise the copy cannot go on. "+
			"Before a new copy, raise the delete.retention.ms of %[1]s above the time that the copy takes",
			j.Source, j.Target, o.target, o.targetOffset)
	}
	return nil
}

// findUnreplaced adds the removed records of one target partition that are the last of their key there, and no tombstones.
func (j *job) findUnreplaced(ctx context.Context, removed []origin, unreplaced map[keyHash]origin) error {
	p := removed[0].target
	starts, err := j.offsets(ctx, j.target, client.LogStart)
	if err != nil {
		return err
	}
	ends, err := j.offsets(ctx, j.target, client.LastStable)
	if err != nil {
		return err
	}
	rest := span{topic: j.target, partition: p, from: max(removed[0].targetOffset, starts[p]), to: ends[p]}
	return j.scan(ctx, rest, func(r *kgo.Record) error {
		for len(removed) > 0 && removed[0].targetOffset < r.Offset {
			removed = removed[1:]
		}
		wasRemoved := len(removed) > 0 && removed[0].targetOffset == r.Offset
		if wasRemoved && r.Key != nil && r.Value != nil {
			unreplaced[hashKey(r.Key)] = removed[0]
		} else if r.Key != nil {
			delete(unreplaced, hashKey(r.Key))
		}
		return nil
	})
}

// dropReplacedInSource drops the keys that have a record in the source that is not copied yet. Compaction may remove that
// record too while this reads, but only for a still later one, so it follows the end for a few rounds.
func (j *job) dropReplacedInSource(ctx context.Context, unreplaced map[keyHash]origin) error {
	const rounds = 5
	from := make([]int64, j.state.SourcePartitions)
	for p := range from {
		from[p] = j.state.Positions[p]
	}
	for round := 0; len(unreplaced) > 0; round++ {
		ends, err := j.offsets(ctx, j.source, client.LastStable)
		if err != nil || slices.Equal(ends, from) || round == rounds {
			return err
		}
		for p, end := range ends[:min(len(ends), len(from))] {
			err := j.scan(ctx, span{topic: j.source, partition: p, from: from[p], to: end}, func(r *kgo.Record) error {
				if r.Key != nil {
					delete(unreplaced, hashKey(r.Key))
				}
				return nil
			})
			if err != nil {
				return fmt.Errorf("looking for deleted keys: %w", err)
			}
			from[p] = end
		}
	}
	return nil
}
