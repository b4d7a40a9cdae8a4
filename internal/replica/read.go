package replica

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
)

// A Fetch is what a reader asks of one partition.
type Fetch struct {
	Offset      Offset
	LeaderEpoch Epoch // -1: not given
	LastEpoch   Epoch // of the reader's last batch; -1: not given
	MaxBytes    int64
	MinOneBatch bool            // return the first batch, however large
	Image       *metadata.Image // has the brokers to which a consumer may be sent

	// These concern a follower.
	LogStart Offset
	Recorded *bool // Read sets it when it takes note of the position, which counts only once for each request
}

// Fetched is the result of a read. The caller releases Data.
type Fetched struct {
	HighWatermark, LastStable, LogStart Offset

	Data      storage.Data
	Aborted   []storage.AbortedTransaction
	Remote    bool // it was read from remote storage, or has waited for it
	Exhausted bool // Data has no record, and only moves the consumer's position to the end

	// Diverges means that the reader's log agrees with this one at most until DivergeEnd, the end of DivergeEpoch.
	Diverges     bool
	DivergeEpoch Epoch
	DivergeEnd   Offset

	// Redirects means that the consumer should read from the broker ReadFrom.
	Redirects bool
	ReadFrom  int32

	// AtEnd is the partition, if it has no more records for the reader. It and Changes are for IdleSet.Add.
	AtEnd   *Partition
	Changes uint32

	// Log is set if the reader may read its records below Limit. They count towards a request's minimum bytes.
	Log   *storage.Log
	Limit Offset

	// Leader is the only field that may be set along with an error. It is the KnownLeader of a replica that refuses for its role.
	Leader *metadata.Partition
}

// ErrGone refuses a read of a replica that is Gone.
var ErrGone = errors.New("this broker no longer has the replica")

// A partitionRead is one call of Read.
type partitionRead struct {
	Fetch
	reader    *Reader
	partition *Partition
	log       *storage.Log
	options   storage.ReadOptions // begin sets Limit to the end of the log, and a reader that sees less lowers it

	// These are from before the role was checked.
	changes uint32
	leader  int32
	epoch   Epoch
}

// Read answers a fetch with what the replica has now. It waits for the disk, memory and remote storage, but not for new records:
// see Watch.
func (p *Partition) Read(reader *Reader, f Fetch) (Fetched, error) {
	if p.Gone() {
		return Fetched{}, ErrGone
	}
	read := partitionRead{Fetch: f, reader: reader, partition: p, changes: p.changes()}
	read.leader, read.epoch = p.Leader()
	if err := read.checkRole(); err != nil {
		return Fetched{Leader: p.KnownLeader()}, err
	}
	read.log = p.Log()
	if read.log == nil {
		return Fetched{}, kerr.KafkaStorageError
	}
	// A partition without other replicas could do nothing about a fault but report it.
	read.options = storage.ReadOptions{MaxBytes: f.MaxBytes, MinOneBatch: f.MinOneBatch, TrustWritten: len(p.Metadata().Replicas) == 1}
	switch reader.Kind {
	case FollowerReader:
		return read.forFollower()
	case ConsumerReader:
		return read.forConsumer()
	default:
		return read.forTool()
	}
}

func (read *partitionRead) checkRole() error {
	switch {
	case read.reader.AnyReplica:
		return read.partition.CheckReplica(read.LeaderEpoch)
	case read.reader.Kind == FollowerReader:
		return read.partition.checkLeaderForFollower(read.LeaderEpoch)
	}
	return read.partition.CheckLeader(read.LeaderEpoch)
}

// forTool serves a tool or a repair.
func (read *partitionRead) forTool() (Fetched, error) {
	r, err := read.begin()
	if err != nil || r.Diverges {
		return r, err
	}
	if read.reader.Kind != RepairReader {
		read.options.Limit = read.reader.visibleEnd(&r)
	}
	return read.addBatches(r)
}

// begin returns a result that has the partition's offsets, and says whether the reader's log diverges.
func (read *partitionRead) begin() (Fetched, error) {
	if read.MaxBytes < 0 {
		return Fetched{}, kerr.UnknownServerError // Kafka has no better code for it
	}
	r := Fetched{HighWatermark: read.partition.HighWatermark(), LogStart: read.log.StartOffset()}
	r.LastStable = read.log.LastStableOffset(r.HighWatermark)
	read.options.Limit = read.log.EndOffset()
	if read.LastEpoch < 0 {
		return r, nil
	}
	epoch, end := read.log.EndOffsetForEpoch(read.LastEpoch)
	if epoch < 0 || end < 0 || read.Offset < r.LogStart {
		return Fetched{}, kerr.OffsetOutOfRange
	}
	if epoch < read.LastEpoch || end < read.Offset {
		r.Diverges, r.DivergeEpoch, r.DivergeEnd = true, epoch, end
	}
	return r, nil
}
