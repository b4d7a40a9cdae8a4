package txn

import (
	"errors"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/kmeta"
)

// Config is the broker's settings for transactions.
type Config struct {
	MaxTimeout     time.Duration // transaction.max.timeout.ms
	Expiration     time.Duration // transactional.id.expiration.ms
	AbortInterval  time.Duration // transaction.abort.timed.out.transaction.cleanup.interval.ms
	ExpiryInterval time.Duration // transaction.remove.expired.transaction.cleanup.interval.ms
}

// DefaultConfig returns the default settings.
func DefaultConfig() Config {
	return Config{MaxTimeout: 15 * time.Minute, Expiration: 7 * 24 * time.Hour, AbortInterval: 10 * time.Second, ExpiryInterval: time.Hour}
}

// Options configure a Shard. None of their functions may call the Shard.
type Options struct {
	Config Config
	// Version returns the cluster's current transaction.version.
	Version func() int16
	// Markers requests the markers of a decided transaction. The caller writes them once the decision is committed, and then
	// calls MarkersWritten.
	Markers func(Markers)
	// NewProducerID returns an unused producer id, or -1, for a transaction that times out at its last epoch.
	NewProducerID func() int64
	// HighestEpoch returns the highest epoch that partitions have seen of a producer id. It is above the Shard's own if the end of
	// the log was lost. It may be nil.
	HighestEpoch func(producerID int64) int16
	// OnEvent receives the changes to transactions that their producers did not ask for. It may be nil.
	OnEvent func(Event)
}

// An Event tells an operator what was done to a transaction, and why.
type Event struct {
	TransactionalID string
	Kind            EventKind
	ProducerID      int64
	ProducerEpoch   int16
	Cause           string
}

// An EventKind says what happened to a transaction.
type EventKind string

const (
	EventTimedOut EventKind = "timed out" // it is aborted: it was open for longer than its producer allowed
	EventFenced   EventKind = "fenced"    // it is aborted: its transactional id has another producer
	EventExpired  EventKind = "expired"   // the transactional id was unused for too long, and is deleted
	EventResumed  EventKind = "resumed"   // the coordinator loaded it in a prepared state, and sends its markers again
)

// A Record is one record for the log. A nil Value is a tombstone.
type Record struct {
	Key, Value []byte
}

// An Effect is the result of an event. The zero Effect means that there is nothing to do.
type Effect struct {
	// Records go into the log as one batch, in this order, with the time of the event.
	Records []Record
	// Sync asks for an fsync under any flush setting: a power loss must not undo a fencing or an abort.
	Sync bool
	// Then is called once Records are appended and replayed, at once if there are none, or with the error of a failed append.
	// The error code is that of a *kerr.Error in the chain, or else UNKNOWN_SERVER_ERROR. Then is nil if nothing waits.
	Then func(error)
}

// Markers describes the markers of one transaction: a control batch for each of its partitions.
type Markers struct {
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16
	Commit          bool
	Version         int16 // V2: the epoch is one that the producer has not yet written with
	Resumed         bool  // some of them may be in their logs already
	Partitions      []kmeta.TxnPartitions
	StartMs         int64 // when the transaction began
	DecidedMs       int64 // when it was prepared
}

// A Shard is the transactional ids of one partition of __transaction_state.
type Shard struct {
	opts Options
	ids  map[string]*transaction

	// pendingLastEpoch is the lastEpoch for the record that write returned last. That record is replayed before the next decision.
	pendingLastEpoch int16
	decidedAt        time.Time // when that record was made

	loaded                bool
	nextAbort, nextExpiry time.Time // when to check for timed-out transactions, and for expired ids
	due                   []func(now time.Time) Effect

	// The transaction that was replayed last, and its encoding at that time. Only if invariants.Enabled.
	replayed   *transaction
	replayedAs Record
}

// NewShard returns an empty Shard. The caller replays the log and then calls Loaded.
func NewShard(o Options) *Shard {
	if o.OnEvent == nil {
		o.OnEvent = func(Event) {}
	}
	return &Shard{opts: o, ids: map[string]*transaction{}, pendingLastEpoch: noEpoch}
}

// Replay applies one record of the log, and skips records of unknown types. It fails if the record is damaged, or has a state
// that is never written.
func (s *Shard) Replay(r Record) error {
	last := s.pendingLastEpoch
	s.pendingLastEpoch = noEpoch
	k, err := kmeta.ReadKey(kmeta.TransactionsLog, r.Key)
	var unknown *kmeta.KeyTypeError
	if errors.As(err, &unknown) {
		return nil
	} else if err != nil {
		return err
	}
	key := k.(*kmeta.TransactionLogKey)
	if r.Value == nil {
		delete(s.ids, key.TransactionalID)
		s.replayed = nil
		return nil
	}
	v, _, err := kmeta.ReadVersioned(k, r.Value)
	if err != nil {
		return fmt.Errorf("transactional id %q: %w", key.TransactionalID, err)
	}
	t := &transaction{id: key.TransactionalID, transit: transitOf(v.(*kmeta.TransactionLogValue)), lastEpoch: last}
	if t.state < Empty || t.state >= dead {
		return fmt.Errorf("transactional id %q: a record of state %s", t.id, t.state)
	}
	old := s.ids[t.id]
	t.anchor(s.decidedAt)
	if old != nil && old.state == Ongoing && old.start == t.start {
		t.startedAt = old.startedAt
	}
	stillInherited := old != nil && old.inherited && t.state != Empty
	if !s.loaded || stillInherited {
		t.inherited = true
	}
	s.ids[t.id] = t
	if invariants.Enabled {
		s.replayed, s.replayedAs = t, t.record(t.id, V1)
	}
	return nil
}

// Loaded ends loading. It requests the markers of prepared transactions again (I2), and starts the timers.
func (s *Shard) Loaded(now time.Time) {
	s.loaded = true
	s.nextAbort, s.nextExpiry = now.Add(s.opts.Config.AbortInterval), now.Add(s.opts.Config.ExpiryInterval)
	for _, t := range s.ids {
		t.anchor(now)
		if t.state.prepared() {
			s.opts.OnEvent(Event{t.id, EventResumed, t.producerID, t.epoch, "the coordinator stopped in state " + t.state.String()})
			m := t.markers()
			m.Resumed = true
			s.opts.Markers(m)
		}
	}
}

// Unload stops the Shard's timers. A Shard holds no requests, so there are none to answer.
func (s *Shard) Unload() { s.loaded, s.due = false, nil }

// SetConfig changes the configuration from the next event on.
func (s *Shard) SetConfig(c Config) { s.opts.Config = c }

// Len is the number of transactional ids.
func (s *Shard) Len() int { return len(s.ids) }

// write returns the effect that makes n the next state of a transactional id, with then as its Then.
func (s *Shard) write(now time.Time, id string, n transit, lastEpoch int16, then func(error)) Effect {
	if invariants.Enabled {
		checkTransition(id, s.ids[id], n)
	}
	s.pendingLastEpoch, s.decidedAt = lastEpoch, now
	return Effect{Records: []Record{n.record(id, s.opts.Version())}, Then: then, Sync: n.state == Empty || n.state == PrepareAbort}
}

// answer returns the effect of an event that only replies.
func answer(reply func()) Effect { return Effect{Then: func(error) { reply() }} }
