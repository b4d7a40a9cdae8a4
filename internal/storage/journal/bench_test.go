package journal

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

// BenchmarkSerialWork gives the rates that the two serial parts of a journal allow, whatever the number of cores: Add under the mutex,
// and the write of one group at a time. With TMPDIR in memory, the second leaves out the disk.
func BenchmarkSerialWork(b *testing.B) {
	for _, batchBytes := range []int{200, 1 << 10, 16 << 10} {
		b.Run(fmt.Sprint("batch=", batchBytes), func(b *testing.B) {
			j := must.Get(Open(Options{FS: vfs.OS(), Dir: b.TempDir(), Log: slog.New(slog.DiscardHandler)}))
			defer func() { must.Succeed(b, j.Close()) }()
			streams := make([]*Stream, 256)
			for n := range streams {
				streams[n] = j.Stream(TopicPartition{Topic: "t", Partition: int32(n)}, NewToken(), idleOwner)
			}
			batch, rounds := slices.Repeat([]byte{'x'}, batchBytes), Offset(crowdedBytes/batchBytes/len(streams))
			var adding, writing time.Duration
			var end Offset
			for b.Loop() {
				began := time.Now()
				for range rounds {
					end++
					for _, s := range streams {
						s.Add(end-1, end, batch)
					}
				}
				added := time.Now()
				streams[0].Sync()
				adding, writing = adding+added.Sub(began), writing+time.Since(added)
				if streams[0].Durable(0) != end {
					b.Fatalf("the journal did not take a group: %+v", j.Stats())
				}
			}
			megabytes := float64(end) * float64(len(streams)*batchBytes) / 1e6
			b.ReportMetric(megabytes/adding.Seconds(), "mutex-MB/s")
			b.ReportMetric(megabytes/writing.Seconds(), "write-MB/s")
		})
	}
}
