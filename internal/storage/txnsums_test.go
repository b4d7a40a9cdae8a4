package storage

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"testing"
)

func FuzzTxnChecksums(f *testing.F) {
	f.Add(make([]byte, 20))
	f.Add([]byte{})
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, b []byte) {
		file := binary.BigEndian.AppendUint32(b[:len(b):len(b)], ^crc32.ChecksumIEEE(b))
		if got, want := txnChecksumsMatch(file, nil, math.MinInt64), len(b)%20 == 0; got != want {
			t.Errorf("%x matches: %v", file, got)
		}
		if file[0]++; txnChecksumsMatch(file, nil, math.MinInt64) {
			t.Errorf("corrupt file %x matches", file)
		}
	})
}

// All tests of this package read aborted transactions from their files, which otherwise needs over a hundred in a segment.
func init() { txnBlockEntries = 2 }
