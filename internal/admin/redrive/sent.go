package redrive

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/record"
)

// clockSkewMax is how far behind the clock of a broker may be that stamps the records with its own time.
const clockSkewMax = time.Hour

// sentRecords are those that an attempt has written to one partition.
type sentRecords struct {
	counts       map[[sha256.Size]byte]int // by their contents
	nextSequence int32
}

func findSent(ctx context.Context, l *logs.Reader, p client.TopicPartition, a attempt) (sent sentRecords, err error) {
	sent.counts = map[[sha256.Size]byte]int{}
	s := logs.Span{TopicPartition: p}
	if s.End, err = l.Bound(ctx, p, client.HighWatermark); err == nil {
		s.From, err = l.FirstSince(ctx, p, a.sinceMs-clockSkewMax.Milliseconds())
	}
	if err == nil && s.From >= 0 {
		err = l.Scan(ctx, s, func(r logs.Record) error {
			if r.ProducerID == a.producer {
				sent.counts[digest(r.Record)]++
				sent.nextSequence = (r.Sequence + 1) & math.MaxInt32
			}
			return nil
		})
	}
	if err != nil {
		return sent, fmt.Errorf("looking for the records of an interrupted run: %w", err)
	}
	return sent, nil
}

// take reports whether a record is among them, and then takes it out. Equal records can stand for each other.
func (s sentRecords) take(r *record.Record) bool {
	if len(s.counts) == 0 {
		return false
	}
	d := digest(r)
	if s.counts[d] == 0 {
		return false
	}
	s.counts[d]--
	return true
}

func digest(r *record.Record) [sha256.Size]byte {
	var all []byte
	add := func(field []byte) { all = append(fmt.Appendf(all, "%t %d ", field == nil, len(field)), field...) }
	add(r.Key)
	add(r.Value)
	for _, h := range r.Headers {
		add([]byte(h.Key))
		add(h.Value)
	}
	return sha256.Sum256(all)
}
