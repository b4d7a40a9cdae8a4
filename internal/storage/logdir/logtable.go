package logdir

import (
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/storage"
)

// A logTable records where each partition's log is, and whether it is open, failed, deferred or being moved.
//
// The lock order is a stripe, a directory's mu, mu. No disk access or callback runs under mu.
type logTable struct {
	// stripes serialise the creation and deletion of each partition.
	stripes [1024]lock.Mutex
	seed    maphash.Seed

	knowsUsedLogs bool     // see listUsedLogs; set only at the start
	tailDrafts    sync.Map // the paths of the directories that SetTailAside is writing

	mu       lock.RWMutex // guards the fields below
	logs     map[TopicPartition]*managedLog
	failed   map[TopicPartition]failedLog // logs that could not be opened
	deferred map[TopicPartition]deferredLog
	moves    map[TopicPartition]*move
	// storedWatermarks are the high watermarks from the checkpoints of the last run.
	storedWatermarks map[TopicPartition]Offset
	metadataLog      *storage.Log
	cordoned         []*dataDir // take no new logs
	keep             keepFunc   // the argument of LoadLogs
	closed           bool
}

func newLogTable() *logTable {
	return &logTable{
		seed:             maphash.MakeSeed(),
		logs:             map[TopicPartition]*managedLog{},
		failed:           map[TopicPartition]failedLog{},
		moves:            map[TopicPartition]*move{},
		storedWatermarks: map[TopicPartition]Offset{},
	}
}

// A managedLog is an open log with its checkpoint state.
type managedLog struct {
	loss Shortfall // as found when it was opened

	tp  TopicPartition
	log *storage.Log
	dir *dataDir

	// saved is the log's entry in each checkpoint file, and next the entry being written. Guarded by dir.mu.
	saved [checkpointKinds]savedOffset
	next  savedOffset

	// watermark is the latest known high watermark, at first the checkpointed one, or -1.
	watermark atomic.Int64
	// expired means that retention.exact has deleted segments whose records the journal may still have.
	expired atomic.Bool
}

type savedOffset struct {
	offset Offset
	ok     bool // there is an entry
}

// A failedLog is a partition whose log could not be opened; its files stay as they are.
type failedLog struct {
	dir  *dataDir
	name string // of its directory
	err  error
	// afterFailure: see Manager.open.
	afterFailure bool
}

func (lt *logTable) stripe(tp TopicPartition) *lock.Mutex {
	h := maphash.Comparable(lt.seed, tp)
	return &lt.stripes[h%uint64(len(lt.stripes))]
}

// managed returns a partition's open log, or nil.
func (lt *logTable) managed(tp TopicPartition) *managedLog {
	lt.mu.RLock()
	defer lt.mu.RUnlock()
	return lt.logs[tp]
}

// lookup returns a partition's open log or nil, why its log could not be opened, and whether the Manager is closed.
func (lt *logTable) lookup(tp TopicPartition) (_ *managedLog, _ failedLog, closed bool) {
	lt.mu.RLock()
	defer lt.mu.RUnlock()
	return lt.logs[tp], lt.failed[tp], lt.closed
}

// Log returns an open log, or nil.
func (lt *logTable) Log(tp TopicPartition) *storage.Log {
	if h := lt.managed(tp); h != nil {
		return h.log
	}
	return nil
}

// Logs returns all open logs, in no order.
func (lt *logTable) Logs() []*storage.Log {
	lt.mu.RLock()
	defer lt.mu.RUnlock()
	logs := make([]*storage.Log, 0, len(lt.logs))
	for _, h := range lt.logs {
		logs = append(logs, h.log)
	}
	return logs
}

// logsIn appends the open logs of directory d, or of all directories if d is nil.
func (lt *logTable) logsIn(d *dataDir, held []*managedLog) []*managedLog {
	lt.mu.RLock()
	defer lt.mu.RUnlock()
	for _, h := range lt.logs {
		if d == nil || h.dir == d {
			held = append(held, h)
		}
	}
	return held
}

// CheckpointedHighWatermark returns the high watermark that was stored when the partition's log was opened, clamped to the
// log's start and end offsets. Without a stored one it is the log start offset.
func (lt *logTable) CheckpointedHighWatermark(tp TopicPartition) Offset {
	lt.mu.RLock()
	defer lt.mu.RUnlock()
	if h := lt.logs[tp]; h != nil {
		return min(max(lt.storedWatermarks[tp], h.log.LocalStartOffset()), h.log.EndOffset())
	}
	return lt.storedWatermarks[tp]
}
