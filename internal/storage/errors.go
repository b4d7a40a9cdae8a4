package storage

import (
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage/producer"
)

// A CorruptError reports bytes that this broker cannot have written.
type CorruptError struct {
	Partition TopicPartition
	File      string // base name, without its directory
	Pos       int64  // where in File
	After     Offset // the last offset known to be good, -1 if none
	Err       error  // what was wrong with the bytes
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("%s: %s: corrupt at byte %d, after offset %d: %v", e.Partition, e.File, e.Pos, e.After, e.Err)
}
func (e *CorruptError) Unwrap() error { return e.Err }

// An OutOfRangeError means that an offset is not in the log.
type OutOfRangeError struct {
	Partition          TopicPartition
	Offset, Start, End Offset
}

func (e *OutOfRangeError) Error() string {
	return fmt.Sprintf("%s: offset %d is not within [%d, %d]", e.Partition, e.Offset, e.Start, e.End)
}

// A SequenceFault is why a producer's batch was refused.
type SequenceFault = producer.Fault

const (
	OutOfOrderSequence = producer.OutOfOrderSequence
	OldProducerEpoch   = producer.OldProducerEpoch
	InvalidTxnState    = producer.InvalidTxnState
	CoordinatorFenced  = producer.CoordinatorFenced
)

// A SequenceError refuses a batch for its producer's epoch or sequence; Message has the received and the expected
// value.
type SequenceError struct {
	Partition TopicPartition
	Fault     SequenceFault
	Message   string
}

func (e *SequenceError) Error() string { return fmt.Sprintf("%s: %s", e.Partition, e.Message) }

// A RecordListTooLargeError refuses a batch that no segment can hold.
type RecordListTooLargeError struct {
	Partition    TopicPartition
	Size         int
	SegmentBytes int32
}

func (e *RecordListTooLargeError) Error() string {
	return fmt.Sprintf("%s: a batch of %d bytes is larger than segment.bytes %d", e.Partition, e.Size, e.SegmentBytes)
}

// A FailedError means that a disk error took the log offline. Nothing is written until package logdir reopens it. A
// full disk alone does not fail a log: see DiskFullError.
type FailedError struct {
	Partition TopicPartition
	Err       error
}

func (e *FailedError) Error() string {
	return fmt.Sprintf("%s: storage failed: %v", e.Partition, e.Err)
}
func (e *FailedError) Unwrap() error { return e.Err }

// A DiskFullError means that a write found no free space or no file descriptor. Nothing of it was kept, and a retry may
// succeed.
type DiskFullError struct {
	Partition TopicPartition
	Err       error
}

func (e *DiskFullError) Error() string {
	if e.NoDescriptor() {
		return fmt.Sprintf("%s: no file descriptor is left: %v", e.Partition, e.Err)
	}
	return fmt.Sprintf("%s: no space: %v", e.Partition, e.Err)
}

// NoDescriptor reports that the limit on open files was reached, and that the disk is not full.
func (e *DiskFullError) NoDescriptor() bool { return vfs.NoDescriptor(e.Err) }

func (e *DiskFullError) Unwrap() error { return e.Err }

// lacksSpace reports whether err is a DiskFullError that a deletion would end.
func lacksSpace(err error) bool {
	full, ok := errors.AsType[*DiskFullError](err)
	return ok && !full.NoDescriptor()
}

// IsTemporary reports whether err is only a lack of free space or file descriptors. The files are intact.
func IsTemporary(err error) bool { return vfs.Exhausted(err) }

// A TopicIDError means that a partition's directory belongs to another topic of the same name.
type TopicIDError struct {
	Partition  TopicPartition
	Have, Want kmeta.UUID
}

func (e *TopicIDError) Error() string {
	return fmt.Sprintf("%s: the log on disk has topic id %v, not %v", e.Partition, e.Have, e.Want)
}

// ErrDiskWatermark is why a client's append was refused before the disk was really full.
var ErrDiskWatermark = errors.New("the log directory has less free space than disk.watermark.bytes: " +
	"produce is refused until space is freed")

// RequestScrub notes that a reader met corruption, so that the log is scrubbed soon.
func (l *Log) RequestScrub() { l.shared.scrubRequested.Store(true) }

// TakeScrubRequest reports whether RequestScrub was called since the last TakeScrubRequest.
func (l *Log) TakeScrubRequest() bool { return l.shared.scrubRequested.Swap(false) }
