package partitioner

import (
	"hash/crc32"
	"hash/fnv"
	"math"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A Partitioner is the choice of one family of producers.
type Partitioner struct {
	Name string
	// Partition returns a key's partition among n.
	Partition func(key []byte, n int) int

	spreadsEmpty bool
}

// Hashes reports whether the producers call Partition for a key. They spread the other records.
func (p *Partitioner) Hashes(key []byte) bool { return len(key) > 0 || key != nil && !p.spreadsEmpty }

var (
	// Murmur2 is the default of the Java client and of franz-go.
	Murmur2 = &Partitioner{Name: "murmur2", Partition: func(key []byte, n int) int {
		return java.Partition(&kgo.Record{Key: key}, n)
	}}
	// CRC32 is the default of librdkafka.
	CRC32 = &Partitioner{Name: "crc32", spreadsEmpty: true, Partition: func(key []byte, n int) int {
		return int(crc32.ChecksumIEEE(key) % uint32(n))
	}}
	// FNV1a is the default of sarama, and librdkafka's fnv1a.
	FNV1a = &Partitioner{Name: "fnv1a", Partition: func(key []byte, n int) int {
		signed := int64(int32(fnv1a(key)))
		return int(max(signed, -signed) % int64(n))
	}}
	// FNV1aReference is sarama's reference hash partitioner.
	FNV1aReference = &Partitioner{Name: "fnv1a-reference", Partition: func(key []byte, n int) int {
		return int(fnv1a(key)&math.MaxInt32) % n
	}}

	All = []*Partitioner{Murmur2, CRC32, FNV1a, FNV1aReference}

	java = kgo.StickyKeyPartitioner(nil).ForTopic("") // has no state for records with keys
)

func fnv1a(key []byte) uint32 {
	h := fnv.New32a()
	h.Write(key)
	return h.Sum32()
}

// Named returns the partitioner with a name, or nil.
func Named(name string) *Partitioner {
	for _, p := range All {
		if p.Name == name {
			return p
		}
	}
	return nil
}
