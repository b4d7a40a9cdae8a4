package record

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

// expandingBatch has random records, one of which has a large value.
func expandingBatch(seed uint64, codec Codec, large int) Batch {
	random, b := rand.New(rand.NewPCG(seed, 0)), NewBuilder()
	b.Codec = codec
	field := func() []byte {
		return [][]byte{nil, {}, fmt.Append(nil, random.Int()), bytes.Repeat([]byte("long"), random.IntN(windowBytes/2))}[random.IntN(4)]
	}
	for i := range 70 {
		r := Record{Timestamp: random.Int64N(1 << 40), Key: field(), Value: field(), Headers: []Header{{"h", field()}}[:random.IntN(2)]}
		if i == 30 {
			r.Value = make([]byte, large)
		}
		b.Add(r)
	}
	return must.Get(b.Batch(nil))
}

func TestAStreamedBatchIsRewrittenLikeAWholeOne(t *testing.T) {
	for seed := range uint64(8) {
		rewrite := func(codec Codec) (seen []byte) {
			var s Scanner
			defer s.Close()
			must.Succeed(t, s.Reset(expandingBatch(seed, codec, scannedWholeMax), DefaultDecompressMax))
			if (s.stream != nil) != (codec != None) {
				t.Fatalf("%v: only a compressed batch is to be streamed", codec)
			}
			random := rand.New(rand.NewPCG(seed, 1))
			b := Batch(must.Get(s.Rewrite([]byte("x"), seed >= 4, 12345, func(s *Scanner) bool {
				seen = append(fmt.Appendln(seen, s.Index(), s.Offset(), s.Key() == nil, s.Tombstone()), s.Key()...)
				return random.IntN(2) == 0
			}))[1:])
			must.Succeed(t, Entry(b).Check())
			seen = fmt.Appendln(seen, b.Count(), b.LastOffset(), b.BaseTimestamp(), b.MaxTimestamp(), b.HasDeleteHorizon())
			return must.Get(Decompress(seen, b.Payload(), codec, DefaultDecompressMax))
		}
		if codec := Gzip + Codec(seed%4); !bytes.Equal(rewrite(codec), rewrite(None)) {
			t.Errorf("seed %d: the results of %v differ", seed, codec)
		}
	}
}

func TestAStreamedBatchIsBounded(t *testing.T) {
	const size = 64 << 20
	b, all := expandingBatch(0, Snappy, size), func(*Scanner) bool { return true }
	var s Scanner
	defer s.Close()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	must.Succeed(t, s.Reset(b, DefaultDecompressMax))
	must.Get(s.Rewrite(nil, false, 0, all))
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; used > 2*size {
		t.Errorf("the rewrite allocated %d bytes", used)
	}

	must.Succeed(t, s.Reset(b, size/2))
	if _, err := s.Rewrite(nil, false, 0, all); !errors.As(err, new(*TooLargeError)) {
		t.Errorf("beyond the limit: %v", err)
	}
	must.Succeed(t, s.Reset(b[:len(b)/2], DefaultDecompressMax))
	if _, err := s.Rewrite(nil, false, 0, all); !errors.As(err, new(*FormatError)) {
		t.Errorf("half of the batch: %v", err)
	}
}
