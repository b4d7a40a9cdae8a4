package bench

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// BenchmarkDurableDisk is the disk's own limit. Three nodes on one disk get at most a third of the rate of "both".
func BenchmarkDurableDisk(b *testing.B) {
	b.Run("append", appendThenSync)
	b.Run("overwrite", overwriteAndSync)
	b.Run("both", journalAndSegments)
	b.Run("steady", steadyWriters)
}

// steadyWriters makes the writes of BenchmarkDurableSteady without brokers and without a checkpoint. What it waits for is the machine.
func steadyWriters(b *testing.B) {
	const nodes = 3
	reportRounds(b, func() []figure {
		awaitQuietDisk(b)
		dir := b.TempDir()
		var writers errgroup.Group
		var each [nodes][]time.Duration
		for i := range each {
			writers.Go(func() (err error) {
				each[i], err = writeSteadily(dir)
				return err
			})
		}
		if err := errors.Join(writers.Wait(), os.RemoveAll(dir)); err != nil {
			b.Fatal(err)
		}
		latencies := each[0]
		for n := range latencies {
			latencies[n] = max(each[0][n], each[1][n], each[2][n]) // a record waits for all replicas
		}
		return steadyFigures(latencies)
	})
}

// writeSteadily writes the records that are due to their segments and to a journal, and fsyncs only the journal.
func writeSteadily(dir string) (latencies []time.Duration, err error) {
	const journalBytes, groupRecordsMax = 64 << 20, 4096
	files, block := make([]*os.File, 1+durablePartitions), slices.Repeat([]byte{1}, journalBytes)
	for i := range files {
		if files[i], err = os.CreateTemp(dir, ""); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, files[i].Close()) }()
	}
	journal, segments := files[0], files[1:]
	if _, err := journal.Write(block); err != nil {
		return nil, err
	}
	err = journal.Sync()
	const interval = time.Second / steadyRecords
	for began, total := time.Now(), int(*steadyTime/interval); len(latencies) < total && err == nil; {
		time.Sleep(time.Millisecond)
		from := len(latencies)
		to := min(int(time.Since(began)/interval), from+groupRecordsMax, total)
		for n := from; n < to && err == nil; n++ {
			_, err = segments[n%len(segments)].Write(block[:valueBytes])
		}
		_, writeErr := journal.WriteAt(block[:(to-from)*valueBytes], int64(from*valueBytes%(journalBytes/2)))
		err = errors.Join(err, writeErr, unix.Fdatasync(int(journal.Fd())))
		for n := from; n < to; n++ {
			latencies = append(latencies, time.Since(began)-time.Duration(n)*interval)
		}
	}
	return latencies, err
}

// journalAndSegments makes the writes and fsyncs of one durable broker, without the broker. Each block of 4 MiB is spread over the segments,
// and written to the journal with an fdatasync. After each 128 MiB the segments are fsynced in the background.
func journalAndSegments(b *testing.B) {
	const blockBytes, checkpointBytes, journalBytes = 4 << 20, 128 << 20, 256 << 20
	block := slices.Repeat([]byte{1}, blockBytes)
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	reportRounds(b, func() []figure {
		dir, files := b.TempDir(), make([]*os.File, 1+durablePartitions)
		defer func() { check(os.RemoveAll(dir)) }()
		for i := range files {
			f, err := os.CreateTemp(dir, "")
			check(err)
			defer func() { check(f.Close()) }()
			files[i] = f
		}
		journal, segments := files[0], files[1:]
		var checkpoint errgroup.Group
		written, began := 0, time.Now()
		for time.Since(began) < fullRateTime {
			for _, f := range segments {
				_, err := f.Write(block[:blockBytes/len(segments)])
				check(err)
			}
			_, err := journal.WriteAt(block, int64(written%journalBytes))
			check(errors.Join(err, unix.Fdatasync(int(journal.Fd()))))
			if written += blockBytes; written%checkpointBytes == 0 {
				check(checkpoint.Wait())
				for _, f := range segments {
					checkpoint.Go(f.Sync)
				}
			}
		}
		o := outcome{seconds: time.Since(began).Seconds()}
		check(checkpoint.Wait())
		return o.perByte(written)[:1]
	})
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
