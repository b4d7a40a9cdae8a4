package lostrecords

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/record"
)

// Header is added to each restored record. Its value is the leader epoch and the offset that the record had, as EPOCH:OFFSET.
const Header = "quire.restored"

const recordsMax = 10_000_000

// A position names a record among all that a partition has ever had, and orders them.
type position struct {
	epoch  record.Epoch
	offset record.Offset
}

func (p position) before(other position) bool {
	return cmp.Or(cmp.Compare(p.epoch, other.epoch), cmp.Compare(p.offset, other.offset)) < 0
}

// origin is where a record was first written.
func origin(b record.Batch, r *record.Record) position {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key != Header || !isRestorer(b.ProducerID()) { // a client may have copied the header from another topic
			continue
		}
		var p position
		if _, err := fmt.Sscanf(string(h.Value), "%d:%d", &p.epoch, &p.offset); err == nil {
			return p
		}
	}
	return position{b.LeaderEpoch(), r.Offset}
}

// A sequence names a record of an idempotent producer.
type sequence struct {
	producer int64
	epoch    int16
	number   int32
}

func sequenceOf(b record.Batch, r *record.Record) sequence {
	return sequence{b.ProducerID(), b.ProducerEpoch(), (b.BaseSequence() + int32(r.Offset-b.BaseOffset())) & math.MaxInt32}
}

// A Disposition says what becomes of a lost record.
type Disposition int

// The dispositions. All but the first leave the record out.
const (
	Restored        Disposition = iota
	Present                     // the partition has it
	Aborted                     // by its transaction
	Undecided                   // no marker of its transaction is left
	Replaced                    // by a later record with its key
	Deleted                     // it is below the log start offset
	Unfinished                  // its transaction is still open in the partition, or one that would replace it
	LikelyCommitted             // its producer's next marker in the partition is a commit, which may be that of another transaction
	LikelyAborted               // that marker is an abort
	Skipped                     // its outcome is uncertain, and the operator has chosen to leave it out

	dispositions
)

var leftOutBecause = [dispositions]string{
	Present:         "that the partition already has",
	Aborted:         "whose transaction was aborted",
	Undecided:       "whose transaction has no marker",
	LikelyCommitted: "whose transaction was likely committed, as inferred from its producer's next marker",
	LikelyAborted:   "whose transaction was likely aborted, as inferred from its producer's next marker",
	Skipped:         "as --uncertain says",
	Replaced:        "whose key has a newer value",
	Deleted:         "below the log start offset",
}

// Reason continues the sentence "Left out 3 records". It is empty for Restored and Unfinished.
func (v Disposition) Reason() string { return leftOutBecause[v] }

// A Choice says what becomes of the records that are Undecided, LikelyCommitted or LikelyAborted. The zero value leaves them so.
type Choice string

// The choices.
const (
	Infer   Choice = "infer" // follows the likely outcome, where there is one
	Restore Choice = "restore"
	Skip    Choice = "skip"
)

func (v Disposition) uncertain() bool {
	return v == Undecided || v == LikelyCommitted || v == LikelyAborted
}

func (c Choice) apply(v Disposition) Disposition {
	switch {
	case !v.uncertain():
		return v
	case c == Restore, c == Infer && v == LikelyCommitted:
		return Restored
	case c == Skip, c == Infer && v == LikelyAborted:
		return Skipped
	}
	return v
}

// Counts has the number of records with each disposition.
type Counts [dispositions]int64

type lostRecord struct {
	at          position
	disposition Disposition
	newest      *position // of the records with its key that replace others; nil unless the topic is compacted
	wasTaken    bool
	// precedes means that it lies before the loss, and is lost only if the commit marker of its transaction was.
	precedes bool
	// continued means that its transaction also has a record within the loss.
	continued bool
	txn       *transaction // in a copy
}

// A transaction is an open one.
type transaction struct {
	epoch   int16 // of its producer
	last    position
	records []*lostRecord // those that a copy has
	present []*lostRecord // those that the partition has, unless it aborts them
	// broken means that the copy lacks batches, which may have had its marker.
	broken bool
	keys   map[*position]position // what it replaces if it commits
}

// Options describe a loss and its partition.
type Options struct {
	LossID   string
	From, To record.Offset
	// Lookback is how many offsets before From a transaction began that the partition has not committed.
	Lookback  record.Offset
	Before    record.Epoch // no record of this or a later leader epoch is lost
	LogStart  record.Offset
	Compacted bool
	Uncertain Choice
}

// A Selection gets each copy by AddCopy and EndCopy, and then the partition by AddLive. After Decide, Take gets the copies again.
type Selection struct {
	o          Options
	reader     record.Reader
	lost       map[position]*lostRecord
	bySequence map[sequence]*lostRecord
	newest     map[[sha256.Size]byte]*position // by key
	open       map[int64]*transaction          // by producer, in what is being read
	cutOff     map[int64][]*transaction        // those that were open at the end of a copy

	producer     int64
	nextSequence int32
}

// New returns an empty Selection.
func New(o Options) *Selection {
	return &Selection{
		o: o, lost: map[position]*lostRecord{}, bySequence: map[sequence]*lostRecord{}, newest: map[[sha256.Size]byte]*position{},
		open: map[int64]*transaction{}, cutOff: map[int64][]*transaction{}, producer: restorerOf(o.LossID),
	}
}

func (s *Selection) eachRecord(b record.Batch, do func(*record.Record) error) error {
	if err := s.reader.Reset(b, record.DefaultDecompressMax); err != nil {
		return err
	}
	for s.reader.Next() {
		if err := do(s.reader.Record()); err != nil {
			return err
		}
	}
	return s.reader.Err()
}

// AddCopy takes the next batch of a copy. The batches after the loss matter too, for their markers and keys.
func (s *Selection) AddCopy(b record.Batch) error {
	return s.eachRecord(b, func(r *record.Record) error {
		switch {
		case b.IsControl():
			return s.endTransaction(b, r)
		case r.Offset < s.o.From-s.o.Lookback, r.Offset < s.o.From && !b.IsTransactional():
		case r.Offset >= s.o.To || b.LeaderEpoch() >= s.o.Before:
			s.noteKey(b, r)
		case len(s.lost) == recordsMax:
			return fmt.Errorf("the loss has more than %d records; restore a backup of the whole topic instead", recordsMax)
		default:
			s.addLost(b, r)
		}
		return nil
	})
}

func (s *Selection) addLost(b record.Batch, r *record.Record) {
	at := origin(b, r)
	l := s.lost[at]
	if l == nil {
		l = &lostRecord{at: at, precedes: r.Offset < s.o.From}
		s.lost[at] = l
		if r.Offset < s.o.LogStart {
			l.disposition = Deleted
		} else if b.IsTransactional() {
			l.disposition = Undecided
		}
	}
	if s.o.Compacted {
		key := sha256.Sum256(r.Key)
		l.newest = cmp.Or(s.newest[key], &position{math.MinInt32, -1})
		s.newest[key] = l.newest
	}
	if b.HasProducer() && !isRestorer(b.ProducerID()) {
		if earlier := s.bySequence[sequenceOf(b, r)]; earlier != nil && earlier != l { // its producer has sent it to two leaders
			earlier.disposition = Present
		}
		s.bySequence[sequenceOf(b, r)] = l
	}
	if b.IsTransactional() {
		t := s.transactionOf(b)
		if n := len(t.records); n > 0 && t.records[n-1].precedes && !l.precedes {
			for _, earlier := range t.records {
				earlier.continued = true
			}
		}
		t.records, t.last = append(t.records, l), at
		l.txn = cmp.Or(l.txn, t)
	}
}

func (s *Selection) transactionOf(b record.Batch) *transaction {
	if s.open[b.ProducerID()] == nil {
		s.open[b.ProducerID()] = &transaction{epoch: b.ProducerEpoch(), keys: map[*position]position{}}
	}
	return s.open[b.ProducerID()]
}

// noteKey lets a record replace the earlier ones with its key.
func (s *Selection) noteKey(b record.Batch, r *record.Record) {
	if !s.o.Compacted {
		return
	}
	newest, at := s.newest[sha256.Sum256(r.Key)], origin(b, r)
	switch {
	case newest == nil:
	case b.IsTransactional():
		s.transactionOf(b).keys[newest] = at
	case newest.before(at):
		*newest = at
	}
}

func (s *Selection) endTransaction(b record.Batch, marker *record.Record) error {
	t := s.transactionOf(b)
	delete(s.open, b.ProducerID())
	kind, err := record.ParseControlKey(marker.Key)
	if err != nil {
		return err
	}
	if kind == record.ControlCommit {
		t.end(Restored)
	} else {
		t.end(Aborted)
	}
	return nil
}

// end gives a disposition to the transaction's records that have none.
func (t *transaction) end(disposition Disposition) {
	if t.broken {
		return
	}
	if disposition == Restored {
		t.replaceKeys()
		for _, l := range t.present {
			l.disposition = Present
		}
	}
	for _, l := range t.records {
		if l.disposition == Undecided {
			l.disposition, l.txn = disposition, t
		}
	}
}

func (t *transaction) replaceKeys() {
	for newest, at := range t.keys {
		if newest.before(at) {
			*newest = at
		}
	}
}

// AddGap says that the copy lacks batches before its next one. keeps I2
func (s *Selection) AddGap() {
	for _, t := range s.open {
		t.broken = true
	}
}

// EndCopy follows the last batch of a copy. wholeTail means that no acknowledged batch came after it, so that the markers of its
// open transactions went to the new leader.
func (s *Selection) EndCopy(wholeTail bool) {
	for producer, t := range s.open {
		if wholeTail {
			s.cutOff[producer] = append(s.cutOff[producer], t)
		}
	}
	clear(s.open)
}

// AddLive takes the partition's next batch, from Lookback before the loss on.
func (s *Selection) AddLive(b record.Batch) error {
	if b.ProducerID() == s.producer {
		s.nextSequence = b.LastSequence() + 1
	}
	return s.eachRecord(b, func(r *record.Record) error {
		if err := s.endCutOff(b, r); err != nil {
			return err
		}
		if b.IsControl() {
			return s.endTransaction(b, r)
		}
		if b.IsTransactional() {
			s.transactionOf(b) // endCutOff must know of it, also if no copy has its records
		}
		for _, l := range []*lostRecord{s.lost[origin(b, r)], s.bySequence[sequenceOf(b, r)]} {
			switch {
			case l == nil:
			case b.IsTransactional():
				t := s.transactionOf(b)
				t.present = append(t.present, l)
			default:
				l.disposition = Present
			}
		}
		s.noteKey(b, r)
		return nil
	})
}

// endCutOff ends a copy's open transaction by its producer's next marker. Only a commit that raises the producer's epoch by one is
// surely its own: before transaction version 2 all transactions share an epoch, and a leader aborts a hanging transaction whatever
// its outcome was. keeps I2
func (s *Selection) endCutOff(b record.Batch, r *record.Record) error {
	for _, t := range s.cutOff[b.ProducerID()] {
		raised, open := b.ProducerEpoch()-t.epoch, s.open[b.ProducerID()]
		endsEarlier := open != nil && open.epoch < t.epoch
		if !t.last.before(origin(b, r)) || raised < 0 || (raised == 0 && (!b.IsControl() || endsEarlier)) {
			continue
		}
		if b.IsControl() && raised <= 1 {
			switch kind, err := record.ParseControlKey(r.Key); {
			case err != nil:
				return err
			case kind != record.ControlCommit:
				t.end(LikelyAborted)
			case raised == 0:
				t.end(LikelyCommitted)
			default:
				t.end(Restored)
			}
		}
		t.records, t.keys = nil, nil
	}
	return nil
}

// AwaitsMarker reports whether an Undecided record's transaction can still get its marker in the partition. It follows Decide.
func (s *Selection) AwaitsMarker() bool {
	undecided := func(l *lostRecord) bool { return l.disposition == Undecided && !l.precedes }
	for _, transactions := range s.cutOff {
		if slices.ContainsFunc(transactions, func(t *transaction) bool { return !t.broken && slices.ContainsFunc(t.records, undecided) }) {
			return true
		}
	}
	return false
}

// Decide follows the partition's last batch.
func (s *Selection) Decide() (counts Counts) {
	unfinished, mayBeReplaced := map[*transaction]bool{}, map[*position]bool{}
	for _, t := range s.open { // it may yet commit
		for newest := range t.keys {
			mayBeReplaced[newest] = true
		}
		for _, l := range t.present {
			unfinished[l.txn] = l.txn != nil
		}
	}
	for _, l := range s.lost {
		if l.disposition.uncertain() && l.precedes && !l.continued { // the loss took nothing of its transaction; keeps I6
			continue
		}
		l.disposition = s.o.Uncertain.apply(l.disposition)
		if l.disposition == Restored && l.newest != nil && l.at.before(*l.newest) {
			l.disposition = Replaced
		}
		if l.disposition == Restored && (unfinished[l.txn] || mayBeReplaced[l.newest]) { // keeps I3, I6
			l.disposition = Unfinished
		}
		if !l.precedes || l.disposition == Restored || l.disposition == Unfinished || l.disposition.uncertain() {
			counts[l.disposition]++
		}
	}
	return counts
}
