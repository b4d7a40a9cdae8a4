package coordinator

import (
	"time"

	"github.com/quire-log/quire/internal/metadata"
)

// A machine is the state machine for one partition of a coordinator's topic. Its durable state is that partition's log.
// One goroutine at a time uses it.
type machine interface {
	// replay applies one record and keeps no reference to it. An error concerns only that record, which is damaged.
	// replayMarker applies the end of a transaction.
	replay(e *coordEntry) error
	replayMarker(producerID int64, producerEpoch int16, commit bool)
	// loaded is called when the load is complete. unload answers all waiting requests, and is the last call.
	loaded(now time.Time)
	unload()
	// onImage receives a metadata change.
	onImage(now time.Time, d *metadata.Delta)
	// nextTimer returns when tick must next be called. It may be early, never late. tick runs at most one timer that is due.
	nextTimer() (time.Time, bool)
	tick(now time.Time) effect
}

// A coordRecord is a record of a coordinator's log. A nil value is a tombstone.
type coordRecord struct{ key, value []byte }

// A coordEntry is a record with its offset in the log.
type coordEntry struct {
	coordRecord
	offset   int64
	producer *coordProducer // nil unless the batch is transactional
}

// A coordProducer identifies a transactional producer.
type coordProducer struct {
	id    int64
	epoch int16
}

// An effect is the result of an event. The zero value has nothing to append and nobody to answer.
type effect struct {
	// records are appended in this order and replayed. They form one batch if they fit. They are consumed before the
	// state machine's next event, so it may reuse the slice.
	records []coordRecord
	// producer makes the batch transactional.
	producer *coordProducer
	// sync makes the append wait for an fsync.
	sync bool
	// then is called once the records are appended and replayed, or with an error that wraps a *kerr.Error. The replies that
	// it gives are held until the records are committed.
	then func(error)
}
