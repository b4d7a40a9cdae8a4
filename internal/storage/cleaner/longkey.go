package cleaner

import (
	"encoding/binary"
	"hash"
	"io"

	"github.com/dchest/siphash"

	"github.com/quire-log/quire/internal/record"
)

// A longKeyHash is sipKey.hash for a key that a scanner streams.
type longKeyHash struct {
	key   sipKey
	state hash.Hash
}

func (h *longKeyHash) begin() io.Writer {
	key := binary.LittleEndian.AppendUint64(nil, h.key.k0)
	h.state = siphash.New128(binary.LittleEndian.AppendUint64(key, h.key.k1))
	return h.state
}

func (h *longKeyHash) sum() (lo, hi uint64) {
	sum := h.state.Sum(nil)
	return binary.LittleEndian.Uint64(sum), binary.LittleEndian.Uint64(sum[8:])
}

// scanKeys starts the scanner on a batch whose keys are for m.
func (w *worker) scanKeys(m *offsetMap, b record.Batch, decompressMax int) error {
	w.longKey.key = m.key
	return w.scanner.Reset(b, decompressMax)
}

// scannedKey hashes the key of the scanner's current record.
func (w *worker) scannedKey(m *offsetMap) hashedKey {
	k := m.hashed(w.scanner.Key(), w.scanner.Offset(), w.scanner.Tombstone())
	if w.scanner.KeyIsCut() {
		k.lo, k.hi = w.longKey.sum()
	}
	return k
}
