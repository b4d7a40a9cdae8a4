package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// A RemoteTier holds the records of one tiered log that lie below its local segments (I13, I20).
// Its errors are *RemoteError. All methods may be called from any goroutine.
type RemoteTier interface {
	// Read is Log.Read for an offset below the local segments and below o.Limit.
	Read(offset Offset, o ReadOptions) (Data, error)
	// AbortedTransactions lists those that overlap [from, to), some of them more than once.
	AbortedTransactions(from, to Offset) ([]AbortedTransaction, error)
	// OffsetForTime finds the first record in [from, to) at or after ms. Its Offset is -1 if there is none.
	OffsetForTime(deadline time.Time, from, to Offset, ms int64) (TimestampOffset, error)

	// The log may be locked during the calls below.

	// ConfirmedEnd is the first local offset whose copy this broker has not seen in its store.
	ConfirmedEnd() Offset
	// Unfenced reports that the cleanup after an earlier time without tiering may still delete the copies.
	Unfenced() bool
	// Forget drops what is known of the remote segments, because remote.storage.enable was turned off.
	Forget()
}

// RemoteBatches are the memory behind the result of a remote read.
type RemoteBatches interface {
	// Aborted lists the aborted transactions that overlap [from, to).
	Aborted(from, to Offset) []AbortedTransaction
	Release()
}

// ErrRemotePending means that remote data is on its way, and a later call may find it.
var ErrRemotePending = errors.New("remote storage has not answered yet")

// A RemoteError is a failed read of records that are not on the local disk.
type RemoteError struct {
	Partition TopicPartition
	Offset    Offset
	Err       error
}

func (e *RemoteError) Error() string {
	return fmt.Sprintf("%s: offset %d in remote storage: %v", e.Partition, e.Offset, e.Err)
}

func (e *RemoteError) Unwrap() error { return e.Err }

// ErrNotRemote is the cause of a *RemoteError for an offset that no remote segment holds.
var ErrNotRemote = errors.New("__remote_log_metadata lists no segment for it that Quire can read")

// ErrRemoteNotLoaded is the cause of a *RemoteError while a log's remote segments are not known.
var ErrRemoteNotLoaded = errors.New("__remote_log_metadata is not loaded yet")

// A remoteLink connects a log with its RemoteTier. It has none until the remote segments of the log are known.
type remoteLink struct {
	partition TopicPartition
	tier      atomic.Pointer[RemoteTier]
	left      atomic.Bool // see LeftRemote
}

// attach returns the tier. The first call creates it.
func (r *remoteLink) attach(create func() RemoteTier) RemoteTier {
	if r.tier.Load() == nil {
		r.tier.CompareAndSwap(nil, new(create()))
	}
	return *r.tier.Load()
}

// tierFor returns the tier to ask for an offset. keeps I20
func (r *remoteLink) tierFor(offset Offset) (RemoteTier, error) {
	if tier := r.tier.Load(); tier != nil {
		return *tier, nil
	}
	return nil, &RemoteError{r.partition, offset, ErrRemoteNotLoaded}
}

// confirmedEnd is RemoteTier.ConfirmedEnd. Without a tier, no copy of a local segment is confirmed.
func (r *remoteLink) confirmedEnd(localStart Offset) Offset {
	if tier := r.tier.Load(); tier != nil {
		return (*tier).ConfirmedEnd()
	}
	return localStart
}

// unfenced is RemoteTier.Unfenced.
func (r *remoteLink) unfenced() bool {
	tier := r.tier.Load()
	return tier != nil && (*tier).Unfenced()
}

// forget is RemoteTier.Forget.
func (r *remoteLink) forget() {
	if tier := r.tier.Load(); tier != nil {
		(*tier).Forget()
	}
}

// AttachRemote returns the log's RemoteTier. The first call creates it, and it stays for the life of the log.
func (l *Log) AttachRemote(create func(*Log) RemoteTier) RemoteTier {
	return l.remote.attach(func() RemoteTier { return create(l) })
}

// LocalStartOffset is the first offset on the local disk.
func (l *Log) LocalStartOffset() Offset { return max(l.StartOffset(), l.FirstBaseOffset()) }

// Tiered reports whether remote.storage.enable is set.
func (l *Log) Tiered() bool { return l.config.Load().Tiered }

// RemoteLookupDeadline is the default deadline of a lookup by time.
func (l *Log) RemoteLookupDeadline(begin time.Time) time.Time {
	return begin.Add(time.Duration(min(l.config.Load().RemoteLookupMs, math.MaxInt32)) * time.Millisecond)
}

// RemoteConfirmedEnd is the first local offset that local retention must keep, for lack of a confirmed copy.
func (l *Log) RemoteConfirmedEnd() Offset { return l.remote.confirmedEnd(l.LocalStartOffset()) }

// CauseLeftRemote is why a log that is no longer tiered starts at its local segments.
const CauseLeftRemote = "remote.storage.enable was turned off"

// LeftRemote reports whether the log is no longer tiered but starts before its local segments. A leader then raises the start, and a
// follower needs a Backfill.
func (l *Log) LeftRemote() bool {
	return l.remote.left.Load() && !l.Tiered() && l.StartOffset() < l.FirstBaseOffset()
}

// leaveRemote makes the log start at its local segments.
func (l *Log) leaveRemote() {
	l.lockFiles()
	defer l.unlockFiles()
	l.remote.forget()
	l.remote.left.Store(true)
	if l.usable() != nil || l.permitted().Start < l.FirstBaseOffset() { // only the leader proposes that
		return
	}
	if err := l.requestStart(l.FirstBaseOffset(), CauseLeftRemote); err != nil {
		l.takeOffline(err)
	}
}

// RestoreRemoteEpochs replaces the leader epochs below the local segments by those that remote storage has for these offsets.
func (h Locked) RestoreRemoteEpochs(remote EpochHistory) error {
	l := h.log
	if l.damageHidesFirstEpoch() { // the last remote epoch would seem to continue in the local segments
		return nil
	}
	was, local := l.epochs.list(), l.FirstBaseOffset()
	now := remote.Below(local)
	for _, e := range startingAt(was, local) {
		if e.Epoch < now.Latest() { // the local records do not continue the remote ones
			return nil
		}
		now, _ = withEpoch(now, e.Epoch, e.StartOffset)
	}
	if now = startingAt(now, l.StartOffset()); slices.Equal(was, now) {
		return nil
	}
	l.epochs.entries.Store(&now)
	l.event(EventEpochsRebuilt, -1, "%s disagreed with the remote segments and was rebuilt from them: it had %v, and has %v "+
		"(epoch, start offset)", logfile.LeaderEpochs, was, now)
	return l.storeEpochs(math.MaxInt64)
}

// A RemoteStart is the state with which a follower continues after the remote segments.
type RemoteStart struct {
	LogStart, LocalStart Offset
	Epochs               EpochHistory
	ProducerSnapshot     []byte // at LocalStart; may be empty
}

// StartAfterRemote discards the local segments. The log then ends at s.LocalStart.
func (l *Log) StartAfterRemote(s RemoteStart) error {
	defer l.lockAndStop(forTruncation)()
	if err := l.usable(); err != nil {
		return err
	}
	if !l.Tiered() {
		return errors.New("remote.storage.enable is not set for this replica yet")
	}
	s.LogStart = max(s.LogStart, l.StartOffset())
	if err := l.restartWith(s, "the leader has the earlier records only in remote storage"); err != nil {
		return err
	}
	return l.saveCatalog()
}
