package seeds

import (
	"encoding/binary"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
)

// Payload returns a record's value of at most bytesMax bytes for a crash test. It mixes text with what recovery could mistake for
// its own signs: runs of zeros, and record batches.
func Payload(random *rand.Rand, bytesMax int) []byte {
	var value []byte
	size := random.IntN(bytesMax + 1)
	for len(value) < size {
		switch random.IntN(3) {
		case 0:
			value = append(value, make([]byte, random.IntN(2048))...)
		case 1:
			value = append(value, emptyBatch(random.Uint64N(50))...)
		default:
			value = append(value, strings.Repeat(".", random.IntN(100))...)
		}
	}
	return value[:size]
}

// NthPayload is a Payload that depends only on n, so that it changes no other choice of a seed.
func NthPayload(n, bytesMax int) []byte {
	return Payload(rand.New(rand.NewPCG(uint64(n), 0)), bytesMax)
}

// emptyBatch returns a batch without records, whose length and checksum are valid.
func emptyBatch(baseOffset uint64) []byte {
	const length, magic, checksummedBytes = 49, 2, 40
	checksummed := make([]byte, checksummedBytes)
	crc := crc32.Checksum(checksummed, crc32.MakeTable(crc32.Castagnoli))
	header := append(binary.BigEndian.AppendUint64(nil, baseOffset), 0, 0, 0, length, 0, 0, 0, 0, magic)
	return slices.Concat(binary.BigEndian.AppendUint32(header, crc), checksummed)
}
