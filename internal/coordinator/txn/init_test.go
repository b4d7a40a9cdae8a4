package txn

import (
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
)

// A longer id would be cut in its record's key, and so overwrite the state of another.
func TestLongestTransactionalID(t *testing.T) {
	for length, want := range map[int]int16{kmeta.MaxPlainString: 0, kmeta.MaxPlainString + 1: codeInvalidRequest} {
		b := newBench(t)
		req := Init{TransactionalID: strings.Repeat("x", length), TimeoutMs: 1000, ProducerID: noProducer, ProducerEpoch: noEpoch}
		if got := b.init(req).Code; got != want {
			t.Errorf("an id of %d bytes gets error %d, want %d", length, got, want)
		}
	}
}
