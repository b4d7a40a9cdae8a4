package api

import (
	"errors"
	"hash/maphash"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/wire"
)

// A log accepts any sequence from a producer that it does not know. If it accepted a batch that was in flight behind a refused one, the
// retry of that one would be out of order. So a connection repeats a retriable error until the producer retries (decision 0088).

const (
	// refusalsMax bounds the entries of a connection.
	refusalsMax = 14_000
	// refusalBytes is about what an entry takes.
	refusalBytes = 32
)

// refusals has a connection's last retriable error for each refusalKey. An append frees its entry. All are freed with the connection,
// at refusalsMax, and when the node has no memory for another.
type refusals map[uint64]refusedBatch

type refusedBatch struct {
	sequence int32
	code     int16
	repeats  int16 // since the batch that had a cause for the error
}

// repeatsMax is how many batches an idempotent producer can have in flight behind another. One that sends more has given that one up.
const repeatsMax = 4

var refusalSeed = maphash.MakeSeed()

// refusalKey identifies the producer, epoch and partition of a batch. It is a hash, because a client chooses the length of a name.
func refusalKey(w *produceWalk, b record.Batch) uint64 {
	type key struct {
		topic     string
		topicID   kmeta.UUID
		partition int32
		producer  int64
		epoch     int16
	}
	return maphash.Comparable(refusalSeed, key{w.topic, w.id, w.partition, b.ProducerID(), b.ProducerEpoch()})
}

// refusalsOf returns nil if the connection has had none. conn is nil for a client in this process, which waits for each response.
func refusalsOf(conn *wire.Conn) refusals {
	if conn == nil {
		return nil
	}
	r, _ := conn.HandlerState.(refusals)
	return r
}

// earlierRefusal returns the error of the refused batch that b would overtake, or codeNone. keeps I6
func earlierRefusal(conn *wire.Conn, w *produceWalk, b record.Batch) int16 {
	r := refusalsOf(conn)
	if len(r) == 0 {
		return codeNone
	}
	last, found := r[refusalKey(w, b)]
	if !found || b.BaseSequence() <= last.sequence || last.repeats >= repeatsMax {
		return codeNone
	}
	return last.code
}

// updateRefusals records the result of the walk's current batch.
func updateRefusals(conn *wire.Conn, w *produceWalk, result *produced) {
	r, code := refusalsOf(conn), result.code
	if conn == nil || (code == codeNone && len(r) == 0) {
		return
	}
	b, malformed := onlyBatch(w.records, w.version)
	if malformed != codeNone || !b.HasProducer() {
		return
	}
	switch key := refusalKey(w, b); {
	case code == codeNone:
		delete(r, key)
		if len(r) == 0 { // a map does not shrink
			resetRefusals(conn)
		}
	case errors.Is(result.err, replica.ErrOvertakes):
		r[key] = refusedBatch{sequence: b.BaseSequence(), code: code, repeats: r[key].repeats + 1}
	case code != codeCorruptMessage && kerr.IsRetriable(kerr.ErrorForCode(code)): // not every client retries the former
		if r == nil || len(r) >= refusalsMax || !conn.ClaimState(int64(len(r)+1)*refusalBytes) {
			r = resetRefusals(conn)
		}
		r[key] = refusedBatch{sequence: b.BaseSequence(), code: code}
	}
}

func resetRefusals(conn *wire.Conn) refusals {
	r := refusals{}
	conn.HandlerState = r
	conn.ClaimState(0)
	return r
}
