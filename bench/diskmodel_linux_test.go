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
	writebackStep  = 64 << 10
	busyGroupBytes = 256 << 10 // from which those steps pause
	groupBytesMax  = 4 << 20
	cachedBytes    = 1 << 20
)

// A diskPlan says how a diskNode writes.
type diskPlan struct {
	durable     bool
	logs        int
	keyed       bool // at a steady rate
	batchBytes  int  // at the full rate
	cycleBytes  int  // in which the checkpoint flushes each segment once
	together    int  // segments that it flushes at once; a divisor of logs
	syncsVolume bool // in place of those segments
}

// brokersPlan is how a broker writes to that many durable logs.
func brokersPlan(logs int) diskPlan {
	return diskPlan{durable: true, logs: logs, batchBytes: javaBatchBytes, cycleBytes: 4 * journal.FileBytesMax, together: 1}
}

// A diskNode makes the system calls by which one broker stores records. It has no network, no checksums and no indexes.
type diskNode struct {
	diskPlan
	dir        string
	block      []byte
	segments   []*os.File
	sizes      []int64
	journal    []*os.File // the oldest first
	written    int        // bytes of records
	files      int        // that the journal has had
	flushes    int
	checkpoint errgroup.Group
}

func newDiskNode(b *testing.B, plan diskPlan) *diskNode {
	n := &diskNode{diskPlan: plan, dir: b.TempDir(), block: make([]byte, groupBytesMax), sizes: make([]int64, plan.logs)}
	for i := range n.block {
		n.block[i] = byte(i)
	}
	for range plan.logs {
		n.segments = append(n.segments, must.Get(os.CreateTemp(n.dir, "")))
	}
	n.checkpoint.SetLimit(durablePartitions)
	return n
}

func (n *diskNode) remove() error {
	err := n.checkpoint.Wait()
	for _, f := range append(n.journal, n.segments...) {
		err = errors.Join(err, f.Close())
	}
	return errors.Join(err, os.RemoveAll(n.dir))
}

// writeSteadily writes the records that are due, and returns how long each has waited.
func (n *diskNode) writeSteadily() (latencies []time.Duration, err error) {
	interval := time.Second / time.Duration(*steadyRate)
	turnBytes := 64 << 10 // without keys, franz-go turns to another partition after these
	if n.keyed {
		turnBytes = valueBytes
	}
	for began, total := time.Now(), int(*steadyTime/interval); len(latencies) < total && err == nil; {
		from := len(latencies)
		time.Sleep(time.Duration(from+1)*interval - time.Since(began))
		to := min(int(time.Since(began)/interval), from+groupBytesMax/valueBytes, total)
		err = n.writeGroup((to-from)*valueBytes, turnBytes)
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
		if err := n.append(n.written/turnBytes%n.logs, size, n.durable && bytes < busyGroupBytes); err != nil {
			return err
		}
		n.written += size
	}
	if !n.durable {
		return nil
	}
	for ; n.flushes+n.together <= n.written/(n.cycleBytes/n.logs); n.flushes += n.together {
		due := n.segments[n.flushes%n.logs:][:n.together]
		n.checkpoint.Go(func() error { return n.flush(due) })
	}
	return n.commit(bytes)
}

// flush has the kernel write all the segments before it fsyncs the first, so that one commit of the file system can cover them.
func (n *diskNode) flush(segments []*os.File) (err error) {
	if n.syncsVolume {
		return n.syncVolume()
	}
	for _, f := range segments[1:] {
		err = errors.Join(err, unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE))
	}
	for _, f := range segments {
		err = errors.Join(err, f.Sync())
	}
	return err
}

func (n *diskNode) syncVolume() error { return unix.Syncfs(int(n.segments[0].Fd())) }

func (n *diskNode) append(partition, bytes int, writeback bool) error {
	f, before := n.segments[partition], n.sizes[partition]
	if _, err := f.Write(n.block[:bytes]); err != nil {
		return err
	}
	n.sizes[partition] += int64(bytes)
	if begin, end := stepStart(partition, before), stepStart(partition, n.sizes[partition]); writeback && begin < end {
		return unix.SyncFileRange(int(f.Fd()), begin, end-begin, unix.SYNC_FILE_RANGE_WRITE)
	}
	return nil
}

// stepStart shifts the steps of each partition as a broker does. So a turn of 64 KiB leaves some pages for the checkpoint.
func stepStart(partition int, pos int64) int64 {
	return max(0, pos-(pos+int64(partition*os.Getpagesize()))%writebackStep)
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
	if oldest := n.journal[0]; len(n.journal) > n.cycleBytes/journal.FileBytesMax+1 {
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
