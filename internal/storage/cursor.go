package storage

import (
	"math"
	"path"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
)

// A Cursor moves forward over the batch headers of a log, and collects chosen batches as file regions without reading them.
// Release it after the last use of its regions.
type Cursor struct {
	// Regions are the batches that were taken, and Size is their bytes.
	Regions []vfs.Region
	Size    int64
	// RemoteDeadline is ReadOptions.RemoteDeadline for the cursor's reads.
	RemoteDeadline time.Time

	log   *Log
	limit Offset
	data  Data // the rest of the current segment
	taken bool // Regions refers to data
	held  []Data
	scan  batchfile.Scanner
	sound int64 // the batches of data below this position are verified or trusted
}

// cursorStepsMax is how many batches Seek passes before it prefers the index.
const cursorStepsMax = 16

// NewCursor returns a cursor over the batches of a log below limit.
func NewCursor(l *Log, limit Offset) *Cursor { return &Cursor{log: l, limit: limit} }

// Seek moves to the next batch that ends at offset or later, and returns its header and size. The header is valid until
// the next call, and is nil if there is no such batch. The errors are Read's.
func (c *Cursor) Seek(offset Offset) (header record.Entry, size int64, err error) {
	if offset >= c.limit {
		return nil, 0, nil
	}
	for steps := 0; steps < cursorStepsMax || c.data.Remote(); steps++ {
		if !nextHeader(&c.scan) {
			break
		}
		if c.scan.Last >= offset {
			return c.current(offset)
		}
	}
	if c.scan.Err != nil || c.data.Remote() { // the read below reports local damage
		if err := c.scanError(offset); err != nil || c.HoldsRemote() {
			return nil, 0, err
		}
	}
	c.leaveSegment()
	o := ReadOptions{MaxBytes: math.MaxInt64, Limit: c.limit, MinOneBatch: true, RemoteDeadline: c.RemoteDeadline, unverified: true}
	if c.data, err = c.log.Read(offset, o); err != nil || c.data.Size == 0 {
		return nil, 0, err
	}
	c.scan = scanRegion(c.data.Regions[0])
	if !nextHeader(&c.scan) {
		return nil, 0, c.scanError(offset)
	}
	return c.current(offset)
}

// cursorVerifyBytes is how much a cursor verifies at once.
const cursorVerifyBytes = 128 << 10

// current returns the batch that the scan has found for offset, once a read has verified it. keeps I33
func (c *Cursor) current(offset Offset) (header record.Entry, size int64, _ error) {
	if s := c.data.held; s != nil && c.scan.Pos+c.scan.Size > c.sound && !c.log.trusts(s, c.scan.Pos, ReadOptions{}) {
		d, err := c.log.Read(offset, ReadOptions{MaxBytes: cursorVerifyBytes, Limit: c.limit, MinOneBatch: true})
		if err != nil {
			return nil, 0, err
		}
		if d.held == s { // otherwise it was just replaced, which has read it too
			last := d.Regions[len(d.Regions)-1]
			c.sound = last.Pos + last.Len
		}
		d.Release()
	}
	return c.scan.Header, c.scan.Size, nil
}

// HoldsRemote reports whether Regions refer to a remote read, which is in memory. The cursor then ends with that read.
func (c *Cursor) HoldsRemote() bool { return c.taken && c.data.Remote() }

func (c *Cursor) scanError(offset Offset) error {
	if c.scan.Fault != nil {
		file := path.Base(c.data.Regions[0].File.Name())
		return &CorruptError{c.log.partition, file, c.scan.NextPos, offset - 1, c.scan.Fault}
	}
	return c.scan.Err
}

// Take adds the current batch to Regions.
func (c *Cursor) Take() {
	if n := len(c.Regions) - 1; c.taken && c.Regions[n].Pos+c.Regions[n].Len == c.scan.Pos {
		c.Regions[n].Len += c.scan.Size
	} else {
		c.Regions = append(c.Regions, vfs.Region{File: c.data.Regions[0].File, Pos: c.scan.Pos, Len: c.scan.Size})
	}
	c.Size += c.scan.Size
	c.taken = true
}

func (c *Cursor) leaveSegment() {
	if c.taken {
		c.held = append(c.held, c.data)
	} else {
		c.data.Release()
	}
	c.scan.Close()
	c.data, c.scan, c.taken, c.sound = Data{}, batchfile.Scanner{}, false, 0
}

// Release releases the files.
func (c *Cursor) Release() {
	c.leaveSegment()
	for i := range c.held {
		c.held[i].Release()
	}
}
