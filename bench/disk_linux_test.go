package bench

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// BenchmarkDurableDisk is the disk's own limit. The last four cases make the writes of three nodes, without the brokers.
func BenchmarkDurableDisk(b *testing.B) {
	b.Run("append", appendThenSync)
	b.Run("overwrite", overwriteAndSync)
	b.Run("nodes", fullRateWriters)
	b.Run("sequential", func(b *testing.B) { reportRounds(b, func() []figure { return sequentialRound(b) }) })
	b.Run("steady", func(b *testing.B) {
		reportRounds(b, func() []figure { return steadyDiskRound(b, brokersPlan(durablePartitions)) })
	})
	b.Run("checkpoints", compareCheckpoints)
}

// appendThenSync writes a new file, and fsyncs it once.
func appendThenSync(b *testing.B) {
	dir, block := b.TempDir(), slices.Repeat([]byte{1}, 1<<20)
	reportRounds(b, func() []figure {
		began := time.Now()
		f, err := os.CreateTemp(dir, "")
		for written := 0; written < roundBytes && err == nil; written += len(block) {
			_, err = f.Write(block)
		}
		if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
			b.Fatal(err)
		}
		o := outcome{seconds: time.Since(began).Seconds()}
		return o.perByte(roundBytes)[:1]
	})
}

// overwriteAndSync does one write and fdatasync after another, in a file whose blocks were written before.
func overwriteAndSync(b *testing.B) {
	const fileBytes = 64 << 20
	for _, size := range []int{1 << 10, 64 << 10, 1 << 20} {
		b.Run(fmt.Sprintf("write=%dKiB", size>>10), func(b *testing.B) {
			f, err := os.CreateTemp(b.TempDir(), "")
			if err != nil {
				b.Fatal(err)
			}
			defer f.Close()
			block := slices.Repeat([]byte{1}, size)
			write := func(pos int) {
				if _, err := f.WriteAt(block, int64(pos%fileBytes)); err != nil {
					b.Fatal(err)
				}
			}
			sync := func() {
				if err := unix.Fdatasync(int(f.Fd())); err != nil {
					b.Fatal(err)
				}
			}
			for pos := 0; pos < fileBytes; pos += size {
				write(pos)
			}
			sync()
			reportRounds(b, func() []figure {
				var o outcome
				for o.seconds < roundTime.Seconds() {
					began := time.Now()
					write(len(o.latencies) * size)
					sync()
					took := time.Since(began)
					o.latencies = append(o.latencies, took)
					o.seconds += took.Seconds()
				}
				slices.Sort(o.latencies)
				return []figure{o.perByte(len(o.latencies) * size)[0], o.p50(), o.p99()}
			})
		})
	}
}
