package record

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func TestTheDefaultZstdCompressorClaimsWhatItHolds(t *testing.T) {
	var text []byte
	for i := 0; len(text) < 2*zstdWriteWindow; i++ {
		text = fmt.Appendf(text, `{"order":%d}`, i*i%1000)
	}
	liveBytes := func() int64 {
		var stats runtime.MemStats
		runtime.GC() // a sync.Pool needs two collections to empty
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before := liveBytes()
	z := zstdCompressors[zstd.EncoderLevelFromZstd(zstdDefaultLevel)].new()
	z.w.Reset(&z.out)
	if _, err := z.Write(text); err != nil {
		t.Fatal(err)
	}
	z.out.b = nil
	if held, claimed := liveBytes()-before, compressorBytes(Zstd, DefaultLevel); held < claimed*3/4 || held > claimed*11/10 {
		t.Errorf("it holds %d bytes, and claims %d", held, claimed)
	}
	runtime.KeepAlive(z)
	runtime.KeepAlive(text)
}
