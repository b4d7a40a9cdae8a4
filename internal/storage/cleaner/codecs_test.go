package cleaner

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/golden"
)

// The random histories have tombstones and transactions.
func TestCleanEveryCodec(t *testing.T) {
	for seed := range golden.Scale[uint64](10, 80) {
		rng, k := rand.New(rand.NewPCG(seed, 1)), newKeyedLog(t, seed)
		k.codecs = []record.Codec{record.None, record.Gzip, record.Snappy, record.LZ4, record.Zstd}
		for range 4 {
			k.write(5 + rng.IntN(30))
			keys := int64(1000)
			if rng.IntN(2) == 0 {
				keys = rng.Int64N(20) // the map is full in the middle of a batch, where the next cleaning begins
			}
			if err := k.clean(keys); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			k.check(k.l, fmt.Sprint("seed ", seed))
		}
	}
}
