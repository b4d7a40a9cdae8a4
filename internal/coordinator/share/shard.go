package share

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/kmeta"
)

// Options are what a Shard needs from its broker.
type Options struct {
	// Exists reports whether a partition is in the cluster's metadata.
	Exists func(topic kmeta.UUID, partition int32) bool
	// UpdatesPerSnapshot is share.coordinator.snapshot.update.records.per.snapshot.
	UpdatesPerSnapshot int
}

// A Record is one record for the log. A nil Value is a tombstone.
type Record struct{ Key, Value []byte }

// A Shard holds the share partitions of one partition of __share_group_state. One goroutine at a time uses it.
type Shard struct {
	options Options
	entries map[Key]*entry
	end     int64 // the offset after the last replayed record
}

type entry struct {
	State
	snapshotEpoch      int32
	snapshotOffset     int64
	createdMs, savedMs int64 // of the snapshot. They differ if it was repeated only to let the log be pruned
	updates            int   // since the snapshot
	partial            bool  // only updates were replayed so far
}

// NewShard returns an empty shard.
func NewShard(o Options) *Shard { return &Shard{options: o, entries: map[Key]*entry{}} }

// Replay applies the record at an offset. It skips unknown record types, as Kafka does.
func (s *Shard) Replay(offset int64, r Record) error {
	s.end = offset + 1
	k, err := kmeta.ReadKey(kmeta.SharesLog, r.Key)
	if _, unknown := errors.AsType[*kmeta.KeyTypeError](err); unknown {
		return nil
	} else if err != nil {
		return err
	}
	var key Key
	switch k := k.(type) {
	case *kmeta.ShareSnapshotKey:
		key = Key(*k)
	case *kmeta.ShareUpdateKey:
		key = Key(*k)
	}
	if r.Value == nil {
		delete(s.entries, key)
		return nil
	}
	value, _, err := kmeta.ReadVersioned(k, r.Value)
	switch v := value.(type) {
	case *kmeta.ShareSnapshotValue:
		s.entries[key] = &entry{
			State:         State{v.StateEpoch, v.LeaderEpoch, v.StartOffset, v.DeliveryCompleteCount, Merge(v.StartOffset, v.StateBatches)},
			snapshotEpoch: v.SnapshotEpoch, snapshotOffset: offset, createdMs: v.CreateTimestamp, savedMs: v.WriteTimestamp,
		}
	case *kmeta.ShareUpdateValue:
		e := s.entries[key]
		if e == nil { // its snapshot was pruned, so a newer one follows
			e = &entry{State: State{StartOffset: Unset}, snapshotEpoch: v.SnapshotEpoch, snapshotOffset: offset, partial: true}
			s.entries[key] = e
		}
		e.State = e.updated(State{
			LeaderEpoch: v.LeaderEpoch, StartOffset: v.StartOffset, Complete: v.DeliveryCompleteCount,
			Batches: v.StateBatches,
		})
		e.updates++
	}
	return err
}

// Decide returns the result of a request, and the records that must be committed before it is sent.
func (s *Shard) Decide(now time.Time, op Op, r Request) (Result, []Record) {
	e := s.entries[r.Key]
	if invariants.Enabled && e != nil {
		defer s.checkEntry(r.Key, fmt.Sprint(*e))
	}
	if refused := s.check(op, r, e); refused.Code != 0 {
		return refused, nil
	}
	switch {
	case op == Initialize:
		return Result{}, initialize(now, r, e)
	case op == Write:
		if r.StartOffset != Unset && r.StartOffset < e.StartOffset { // a later write has overtaken it. keeps I3
			r.StartOffset, r.Complete = e.StartOffset, e.Complete
		}
		r.LeaderEpoch = e.LeaderEpoch
		return Result{}, s.update(now, r, e)
	case e == nil:
		return Result{State: State{StartOffset: Unset, Complete: Unset}}, nil
	case op == Delete:
		return Result{}, []Record{tombstone(r.Key)}
	case op == Read && r.LeaderEpoch > e.LeaderEpoch: // keeps I4
		r.State = State{LeaderEpoch: r.LeaderEpoch, StartOffset: e.StartOffset, Complete: e.Complete}
		return Result{State: e.State}, s.update(now, r, e)
	}
	return Result{State: e.State}, nil
}

func (s *Shard) check(op Op, r Request, e *entry) Result {
	invalid := func(message string) Result { return Result{Code: kerr.InvalidRequest.Code, Message: &message} }
	byLeader := op == Read || op == Write
	switch {
	case r.Partition < 0:
		return invalid("The partition id is negative.")
	case len(r.GroupID) > kmeta.MaxPlainString:
		return invalid("The group id is too long.")
	case byLeader && e == nil:
		return invalid("The share partition is not initialized.")
	case byLeader && r.LeaderEpoch != Unset && r.LeaderEpoch < e.LeaderEpoch:
		return Failed(kerr.FencedLeaderEpoch)
	case (op == Write || op == Initialize) && e != nil && r.StateEpoch != Unset && r.StateEpoch < e.StateEpoch:
		return Failed(kerr.FencedStateEpoch)
	case !s.options.Exists(r.TopicID, r.Partition):
		return Failed(kerr.UnknownTopicOrPartition)
	}
	return Result{}
}

func initialize(now time.Time, r Request, e *entry) []Record {
	state, epoch := State{StateEpoch: r.StateEpoch, StartOffset: r.StartOffset}, int32(0)
	if r.StartOffset == Unset {
		state.Complete = Unset
	}
	if e != nil {
		if r.StartOffset == Unset && r.StateEpoch == e.StateEpoch {
			return nil // a late duplicate must not discard what was consumed since
		}
		state.LeaderEpoch, epoch = e.LeaderEpoch, e.snapshotEpoch+1
	}
	return []Record{snapshot(r.Key, state, epoch, now.UnixMilli(), now)}
}

func (s *Shard) update(now time.Time, r Request, e *entry) []Record {
	if invariants.Enabled {
		checkUpdate(r.Key, e.State, e.updated(r.State))
	}
	if e.updates >= s.options.UpdatesPerSnapshot {
		return []Record{snapshot(r.Key, e.updated(r.State), e.snapshotEpoch+1, now.UnixMilli(), now)}
	}
	return []Record{{kmeta.AppendKey(nil, (*kmeta.ShareUpdateKey)(&r.Key)), kmeta.AppendVersioned(nil, &kmeta.ShareUpdateValue{
		SnapshotEpoch: e.snapshotEpoch, LeaderEpoch: r.LeaderEpoch, StartOffset: r.StartOffset,
		DeliveryCompleteCount: r.Complete, StateBatches: Merge(r.StartOffset, r.Batches),
	}, 0)}}
}

func tombstone(k Key) Record { return Record{Key: kmeta.AppendKey(nil, (*kmeta.ShareSnapshotKey)(&k))} }

func snapshot(k Key, s State, epoch int32, createdMs int64, now time.Time) Record {
	return Record{tombstone(k).Key, kmeta.AppendVersioned(nil, &kmeta.ShareSnapshotValue{
		SnapshotEpoch: epoch, StateEpoch: s.StateEpoch, LeaderEpoch: s.LeaderEpoch, StartOffset: s.StartOffset,
		DeliveryCompleteCount: s.Complete, CreateTimestamp: createdMs, WriteTimestamp: now.UnixMilli(), StateBatches: s.Batches,
	}, 0)}
}

// Sweep returns tombstones for the share partitions of deleted topics, and new snapshots in place of those older than age,
// which keep the log from being pruned. A log that holds nothing but the current snapshots is left alone.
func (s *Shard) Sweep(now time.Time, age time.Duration) (records []Record) {
	prunable := s.end-s.FirstNeeded() > int64(len(s.entries))
	for k, e := range s.entries {
		if !s.options.Exists(k.TopicID, k.Partition) {
			records = append(records, tombstone(k))
		} else if prunable && now.UnixMilli()-e.savedMs >= age.Milliseconds() {
			records = append(records, snapshot(k, e.State, e.snapshotEpoch+1, e.createdMs, now))
		}
	}
	return records
}

// FirstNeeded is the offset below which the log is redundant, once all replayed records are committed. keeps I5
func (s *Shard) FirstNeeded() int64 {
	first := s.end
	for _, e := range s.entries {
		first = min(first, e.snapshotOffset)
	}
	return first
}
