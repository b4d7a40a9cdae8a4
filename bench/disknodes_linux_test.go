package bench

import (
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/testing/must"
)

// These are the sizes by which a broker writes.
const (
	diskNodes      = 3
	cycleFiles     = 4 // of the journal, in which the checkpoint fsyncs each segment once
	writebackStep  = 64 << 10
	busyGroupBytes = 256 << 10 // from which those steps pause
	groupBytesMax  = 4 << 20
	cachedBytes    = 1 << 20
)

// fullRateWriters makes the writes of a keyed round of BenchmarkJavaClients. No node waits for another, and each group has the size at
// which a broker's writers wait. Unlike a broker, a node does not append during its journal's fsync, and starts all due flushes at once.
// What fsync adds to the CPU time is spent in the kernel.
func fullRateWriters(b *testing.B) {
	const batchBytes = 15_640 // 15 records. Unlike batch.size, it is no multiple of a page, which costs the kernel more.
	const groups = roundBytes / groupBytesMax
	eachFlush(b, func(b *testing.B, configs []string) {
		reportRounds(b, func() []figure {
			o := runDiskNodes(b, len(configs) > 0, javaRoundCache, func(_ int, n *diskNode) (err error) {
				for i := 0; i < groups && err == nil; i++ {
					err = n.writeGroup(groupBytesMax, batchBytes)
				}
				return err
			})
			return o.perByte(groups * groupBytesMax)
		})
	})
}

// steadyDiskRound makes the writes of BenchmarkDurableSteady without keys. A record waits for one fsync on each node, and for no fetch.
func steadyDiskRound(b *testing.B) []figure {
	var each [diskNodes][]time.Duration
	runDiskNodes(b, true, 0, func(i int, n *diskNode) (err error) {
		each[i], err = n.writeSteadily()
		return err
	})
	latencies := each[0]
	for n := range latencies {
		latencies[n] = max(each[0][n], each[1][n], each[2][n])
	}
	return steadyFigures(latencies)
}

// sequentialRound writes the bytes of fullRateWriters in the way that suits a disk. Each node fsyncs its journal in groups of the largest
// size, and beside that writes a single segment, which it fsyncs once.
func sequentialRound(b *testing.B) []figure {
	const unflushed = cycleFiles * journal.FileBytesMax / 2 // what a broker's checkpoint has not reached when a round ends
	return runDiskNodes(b, true, javaRoundCache, func(_ int, n *diskNode) error {
		var writers errgroup.Group
		writers.Go(func() error { return writeThenSync(n.segments[0], n.block, roundBytes-unflushed) })
		writers.Go(func() (err error) {
			for n.written < roundBytes && err == nil {
				n.written += groupBytesMax
				err = n.commit(groupBytesMax)
			}
			return err
		})
		return writers.Wait()
	}).perByte(roundBytes)
}

// writeThenSync repeats a block, and has the kernel start to write each at once.
func writeThenSync(f *os.File, block []byte, bytes int) error {
	for pos := 0; pos < bytes; pos += len(block) {
		if _, err := f.Write(block); err != nil {
			return err
		}
		if err := unix.SyncFileRange(int(f.Fd()), int64(pos), int64(len(block)), unix.SYNC_FILE_RANGE_WRITE); err != nil {
			return err
		}
	}
	return f.Sync()
}

// runDiskNodes measures work on all nodes at once, after it has warmed some bytes of the page cache.
func runDiskNodes(b *testing.B, durable bool, warmBytes int, work func(int, *diskNode) error) outcome {
	var nodes [diskNodes]*diskNode
	for i := range nodes {
		nodes[i] = newDiskNode(b, durable)
		defer func() { must.Succeed(b, nodes[i].remove()) }()
	}
	unix.Sync()
	awaitQuietDisk(b)
	self := &cluster{b: b, nodes: []node{{pid: os.Getpid()}}}
	self.warmPageCache(warmBytes)
	return self.measure(func() {
		var writers errgroup.Group
		for i, n := range nodes {
			writers.Go(func() error { return work(i, n) })
		}
		must.Succeed(b, writers.Wait())
	})
}

// A diskNode makes the system calls by which one broker stores records. It has no network, no checksums and no indexes.
type diskNode struct {
	dir        string
	durable    bool
	block      []byte
	segments   [durablePartitions]*os.File
	sizes      [durablePartitions]int64
	journal    []*os.File // the oldest first
	written    int        // bytes of records
	files      int        // that the journal has had
	flushes    int
	checkpoint errgroup.Group
}

func newDiskNode(b *testing.B, durable bool) *diskNode {
	n := &diskNode{dir: b.TempDir(), durable: durable, block: make([]byte, groupBytesMax)}
	for i := range n.block {
		n.block[i] = byte(i)
	}
	for i := range n.segments {
		n.segments[i] = must.Get(os.CreateTemp(n.dir, ""))
	}
	n.checkpoint.SetLimit(durablePartitions)
	return n
}

func (n *diskNode) remove() error {
	err := n.checkpoint.Wait()
	for _, f := range append(n.journal, n.segments[:]...) {
		err = errors.Join(err, f.Close())
	}
	return errors.Join(err, os.RemoveAll(n.dir))
}

// writeSteadily writes the records that are due, and returns how long each has waited.
func (n *diskNode) writeSteadily() (latencies []time.Duration, err error) {
	const interval = time.Second / steadyRecords
	const stickyBytes = 64 << 10 // franz-go turns to another partition after these
	for began, total := time.Now(), int(*steadyTime/interval); len(latencies) < total && err == nil; {
		from := len(latencies)
		time.Sleep(time.Duration(from+1)*interval - time.Since(began))
		to := min(int(time.Since(began)/interval), from+groupBytesMax/valueBytes, total)
		err = n.writeGroup((to-from)*valueBytes, stickyBytes)
		for i := from; i < to; i++ {
			latencies = append(latencies, time.Since(began)-time.Duration(i)*interval)
		}
	}
	return latencies, err
}

// writeGroup stores bytes, of which each segment gets turnBytes in its turn.
func (n *diskNode) writeGroup(bytes, turnBytes int) error {
	for end := n.written + bytes; n.written < end; {
		size := min(end-n.written, turnBytes-n.written%turnBytes)
		if err := n.append(n.written/turnBytes%durablePartitions, size, n.durable && bytes < busyGroupBytes); err != nil {
			return err
		}
		n.written += size
	}
	if !n.durable {
		return nil
	}
	for ; n.flushes < n.written/(cycleFiles*journal.FileBytesMax/durablePartitions); n.flushes++ {
		n.checkpoint.Go(n.segments[n.flushes%durablePartitions].Sync)
	}
	return n.commit(bytes)
}

func (n *diskNode) append(partition, bytes int, writeback bool) error {
	f, before := n.segments[partition], n.sizes[partition]
	if _, err := f.Write(n.block[:bytes]); err != nil {
		return err
	}
	n.sizes[partition] += int64(bytes)
	if step := before / writebackStep; writeback && step < n.sizes[partition]/writebackStep {
		return unix.SyncFileRange(int(f.Fd()), step*writebackStep, writebackStep, unix.SYNC_FILE_RANGE_WRITE)
	}
	return nil
}

// commit writes and fsyncs the journal. A file is removed a cycle after it was full.
func (n *diskNode) commit(bytes int) error {
	if n.written > n.files*journal.FileBytesMax {
		f, err := os.CreateTemp(n.dir, "")
		if err != nil {
			return err
		}
		n.journal, n.files = append(n.journal, f), n.files+1
	}
	if oldest := n.journal[0]; len(n.journal) > cycleFiles+1 {
		n.journal = n.journal[1:]
		n.checkpoint.Go(func() error { return errors.Join(os.Remove(oldest.Name()), oldest.Close()) })
	}
	return appendDurably(n.journal[len(n.journal)-1], n.block[:bytes])
}

// appendDurably writes and fsyncs a group, and frees the cached pages as the journal does.
func appendDurably(f *os.File, group []byte) error {
	if _, err := f.Write(group); err != nil {
		return err
	}
	if err := unix.Fdatasync(int(f.Fd())); err != nil {
		return err
	}
	end, err := f.Seek(0, io.SeekCurrent)
	if step := end - end%cachedBytes; err == nil && step > end-int64(len(group)) {
		err = unix.Fadvise(int(f.Fd()), 0, step, unix.FADV_DONTNEED)
	}
	return err
}
