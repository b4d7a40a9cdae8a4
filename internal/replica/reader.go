package replica

import "time"

// A Reader is what one fetch request asks of all its partitions. It also counts the memory that their results share.
type Reader struct {
	Kind     ReaderKind
	Request  Request
	Received time.Time

	AnyReplica     bool // a follower may answer
	Committed      bool // isolation level read_committed
	EmptyBatches   EmptyBatches
	RemoteBytesMax int64 // what the results may hold of remote records, and the most that is reserved ahead of a read

	// These concern a consumer.
	Rack         string
	RackAware    bool // replica.selector.class sends consumers to followers
	OutOfService bool // this broker's followers may get no further records, so their consumers must return to the leaders

	// These concern a follower. FollowerFetch explains them.
	BrokerID    int32
	BrokerEpoch int64
	Linger      time.Duration

	depth       ReadDepth // of the current pass
	heapBytes   int64     // of the current pass's results, which were read into memory
	remoteBytes int64     // read from remote storage in all passes
}

// A ReaderKind decides which records a reader sees.
type ReaderKind int8

const (
	ConsumerReader ReaderKind = iota // sees what its isolation level permits, and may be sent to another replica
	ToolReader                       // sees the same, at the replica that it has asked
	FollowerReader                   // sees the whole log, and its position counts for the ISR and the high watermark
	RepairReader                     // sees the whole log, and is told of damage
)

// EmptyBatches says which batches without records a reader can cope with.
type EmptyBatches int8

const (
	AnyEmptyBatch  EmptyBatches = iota // it gets the batches unchanged
	LastEmptyBatch                     // only the last one, if the log ends in such batches
	NoEmptyBatch
)

// A ReadDepth says how far a read goes.
type ReadDepth int8

const (
	WithRecords   ReadDepth = iota
	PositionsOnly           // makes all checks, but its results have no records, and must not be sent
)

// BeginPass precedes each pass over the request's partitions. The caller has released the results of the last one.
func (r *Reader) BeginPass(depth ReadDepth) {
	r.depth, r.heapBytes = depth, 0
}

// reserve waits until the response may have more records in memory.
func (r *Reader) reserve(bytes int64) error {
	return r.Request.ReserveAbout(r.heapBytes + bytes)
}

// visibleEnd is the first offset that the isolation level hides.
func (r *Reader) visibleEnd(f *Fetched) Offset {
	if r.Committed {
		return f.LastStable
	}
	return f.HighWatermark
}
