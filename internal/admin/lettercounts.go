package admin

import (
	"maps"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/share/deadletter"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire/readings"
)

const (
	// letterBytesMax bounds what one query reads. The counts are remembered, so the next one gets further.
	letterBytesMax = 16 << 20
	// letterBatchBytesMin is what a read counts for, however small its batch is.
	letterBatchBytesMin = 1 << 10
	// recountAfter is how long a count is remembered, since an erasure or a truncation may remove dead letters.
	recountAfter = 10 * time.Minute
	// letterCountsMax bounds the counts that are remembered.
	letterCountsMax = 10_000
)

// letterCounts remembers how far stretches of dead-letter topics have been read. Groups may share such a topic, so only the headers
// of its records tell whose they are. The zero value is ready.
type letterCounts struct {
	mu     lock.Mutex // guards the map, and is not held during a read
	counts map[letterStretch]letterCount
}

type letterStretch struct {
	group     string
	partition readings.Partition
	from      storage.Offset
}

type letterCount struct {
	next            storage.Offset // the first offset that was not read
	letters, unread int64          // unread counts the offsets before next that were remote
	shared          bool           // some record was not of this group
	began           time.Time
}

// count returns the dead letters of a stretch. It counts the offsets that are remote, damaged or beyond the budget without reading them,
// unless all that it has read are of other groups.
func (lc *letterCounts) count(log *storage.Log, s letterStretch, end storage.Offset, budget *int64) WaitingLetters {
	if s.from >= end {
		return WaitingLetters{Exact: true}
	}
	lc.mu.Lock()
	c, found := lc.counts[s]
	lc.mu.Unlock()
	if !found || c.next > end || time.Since(c.began) >= recountAfter {
		local := min(max(s.from, log.LocalStartOffset()), end)
		c = letterCount{next: local, unread: int64(local - s.from), began: time.Now()}
	}
	c.read(log, s.group, end, budget)
	lc.remember(s, c)
	unread := c.unread + int64(end-c.next)
	if c.shared && c.letters == 0 {
		return WaitingLetters{Exact: unread == 0}
	}
	return WaitingLetters{c.letters + unread, unread == 0}
}

func (lc *letterCounts) remember(s letterStretch, c letterCount) {
	lc.mu.Lock()
	defer lc.mu.Unlock()
	if len(lc.counts) >= letterCountsMax {
		maps.DeleteFunc(lc.counts, func(_ letterStretch, old letterCount) bool { return time.Since(old.began) >= recountAfter })
	}
	if lc.counts == nil || len(lc.counts) >= letterCountsMax {
		lc.counts = map[letterStretch]letterCount{}
	}
	lc.counts[s] = c
}

// read moves next towards end. It stops before a batch that cannot be read, which the scrubber and the redrive report.
func (c *letterCount) read(log *storage.Log, shareGroup string, end storage.Offset, budget *int64) {
	var r record.Reader
	for e, err := range storage.Entries(log, c.next, end) {
		if err != nil || *budget <= 0 || r.ResetEntry(e, record.DefaultDecompressMax) != nil {
			return
		}
		*budget -= max(int64(len(e)), letterBatchBytesMin)
		var letters int64
		for r.Next() {
			origin, isLetter := deadletter.OriginOf(r.Record())
			if offset := r.Record().Offset; !isLetter || origin.Group != shareGroup {
				c.shared = true
			} else if offset >= c.next && offset < end {
				letters++
			}
		}
		if r.Err() != nil {
			return
		}
		c.letters, c.next = c.letters+letters, min(e.LastOffset()+1, end)
	}
	c.next = end
}
