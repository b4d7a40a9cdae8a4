package producer

import (
	"slices"

	"github.com/quire-log/quire/internal/record"
)

const (
	// duplicateWindow is how many of a producer's last batches of one leader epoch are recognised as duplicates. Earlier epochs have
	// windows of their own, because Java's producer sends new batches to a new leader while five still wait for the old one.
	duplicateWindow = 5
	// sentMax bounds the batches of all those windows.
	sentMax = 4 * duplicateWindow
	// sentSpanMax bounds their distance in offsets. Further apart, a new batch could have the sequences of an old one.
	sentSpanMax = 1 << 30
)

// A sentBatch identifies one of a producer's latest batches.
type sentBatch struct {
	lastOffset   Offset
	timestamp    int64
	lastSequence int32
	delta        int32 // last offset minus first offset; sequences span the same
	leaderEpoch  int32 // -1 if it is not known
}

func (b *sentBatch) firstSequence() int32 { return addSequence(b.lastSequence, -b.delta) }
func (b *sentBatch) firstOffset() Offset  { return b.lastOffset - Offset(b.delta) }

// addSequence adds n to a sequence number, which wraps from 2147483647 to 0.
func addSequence(sequence, n int32) int32 { return int32((int64(sequence) + int64(n)) & 0x7fffffff) }

// An entry is the state of one producer.
type entry struct {
	id               int64
	epoch            int16
	coordinatorEpoch int32
	lastTimestamp    int64
	txnStart         Offset      // -1: none is open
	sent             []sentBatch // at most sentMax, oldest first
}

func newEntry(id int64) *entry {
	return &entry{id: id, epoch: -1, coordinatorEpoch: -1, lastTimestamp: -1, txnStart: -1}
}

func (p *entry) lastSequence() int32 {
	if len(p.sent) == 0 {
		return -1
	}
	return p.sent[len(p.sent)-1].lastSequence
}

// duplicate finds the batch with the same epoch and sequences among the last ones.
func (p *entry) duplicate(b record.Batch) (sentBatch, bool) {
	if b.ProducerEpoch() != p.epoch {
		return sentBatch{}, false
	}
	for _, s := range p.sent {
		if s.firstSequence() == b.BaseSequence() && s.lastSequence == b.LastSequence() {
			return s, true
		}
	}
	return sentBatch{}, false
}

// A marker is the content of a control batch that ends a transaction.
type marker struct {
	commit           bool
	coordinatorEpoch int32
}

// readMarker reads the transaction marker in a control batch. It returns false for a batch that compaction emptied, and
// for other control records.
func readMarker(b record.Batch, r *record.Reader) (marker, bool, error) {
	if err := r.Reset(b, markerBytesMax); err != nil {
		return marker{}, false, err
	}
	if !r.Next() {
		return marker{}, false, r.Err()
	}
	kind, err := record.ParseControlKey(r.Record().Key)
	if err != nil || kind != record.ControlAbort && kind != record.ControlCommit {
		return marker{}, false, err
	}
	epoch, err := record.ParseEndTxnMarker(r.Record().Value)
	return marker{kind == record.ControlCommit, epoch}, err == nil, err
}

// A completedTxn is a transaction that its marker has ended.
type completedTxn struct {
	producerID  int64
	first, last Offset // last is the marker's
	aborted     bool
}

func (p *entry) adoptEpoch(epoch int16) {
	if p.epoch != epoch {
		p.epoch = epoch
		p.sent = p.sent[:0]
	}
}

// addData records an appended data batch, and reports whether it opened a transaction.
func (p *entry) addData(b record.Batch) (opened bool) {
	p.adoptEpoch(b.ProducerEpoch())
	p.remember(sentBatch{
		lastOffset: b.LastOffset(), timestamp: b.MaxTimestamp(), lastSequence: b.LastSequence(), delta: b.LastOffsetDelta(),
		leaderEpoch: int32(b.LeaderEpoch()),
	})
	p.lastTimestamp = b.MaxTimestamp()
	if b.IsTransactional() && p.txnStart < 0 {
		p.txnStart = b.BaseOffset()
		return true
	}
	return false
}

// remember adds a batch to the window of its leader epoch. keeps I3
func (p *entry) remember(s sentBatch) {
	if first := len(p.sent) - duplicateWindow; first >= 0 {
		switch {
		case p.sent[first].leaderEpoch == s.leaderEpoch:
			p.sent = slices.Delete(p.sent, first, first+1)
		case len(p.sent) == sentMax:
			p.sent = slices.Delete(p.sent, 0, 1)
		}
	}
	p.sent = append(p.sent, s)
	for len(p.sent) > duplicateWindow && s.lastOffset-p.sent[0].firstOffset() > sentSpanMax {
		p.sent = slices.Delete(p.sent, 0, 1)
	}
}

// addMarker records an appended marker. It returns the transaction that the marker ended, if that had any data.
func (p *entry) addMarker(b record.Batch, m marker) (completedTxn, bool) {
	p.adoptEpoch(b.ProducerEpoch())
	done := completedTxn{p.id, p.txnStart, b.LastOffset(), !m.commit}
	p.coordinatorEpoch, p.lastTimestamp, p.txnStart = m.coordinatorEpoch, b.MaxTimestamp(), -1
	return done, done.first >= 0
}

func (p *entry) info() Info {
	return Info{p.id, p.epoch, p.lastSequence(), p.lastTimestamp, p.coordinatorEpoch, p.txnStart}
}

func (p *entry) expired(cutoff int64) bool { return p.txnStart < 0 && p.lastTimestamp <= cutoff }

// markerBytesMax bounds the decompressed size of a control batch.
const markerBytesMax = 256 << 20
