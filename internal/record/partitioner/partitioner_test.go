package partitioner

import "testing"

// The hashes are those in the tests of Kafka and librdkafka, and the check value of CRC-32.
func TestKnownHashes(t *testing.T) {
	for _, c := range []struct {
		name, key string
		hash      uint32
	}{
		{"murmur2", "21", 1173551340}, // -973932308 without its sign bit
		{"murmur2", "abc", 479470107},
		{"crc32", "123456789", 0xcbf43926},
		{"fnv1a", "kafka", 0xd33c4e1},
		{"fnv1a", "", 0x7ee3623b},
		{"fnv1a-reference", "kafka", 0xd33c4e1},
		{"fnv1a-reference", "", 0x011c9dc5},
	} {
		for _, n := range []uint32{1, 7, 12, 1000003} {
			if got := Named(c.name).Partition([]byte(c.key), int(n)); got != int(c.hash%n) {
				t.Errorf("%s of %q among %d is %d, want %d", c.name, c.key, n, got, c.hash%n)
			}
		}
	}
	for _, p := range All {
		if p.Hashes(nil) || p.Hashes([]byte{}) != (p != CRC32) {
			t.Errorf("%s: null keys %t, empty keys %t", p.Name, p.Hashes(nil), p.Hashes([]byte{}))
		}
	}
}
