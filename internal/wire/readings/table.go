package readings

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

// idBytesMax bounds a client id, which the client chooses.
const idBytesMax = 256

// CutID returns a client id as a Reading has it, also after a trip through JSON.
func CutID(id string) string { return strings.ToValidUTF8(id[:min(len(id), idBytesMax)], "\uFFFD") }

// Family returns what stays of a client id when its consumer is replaced: Java numbers its consumers, and Kafka Streams its threads.
func Family(id string) string {
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, id)
}

// A Table has the readings of one broker. It is safe for concurrent use.
type Table struct {
	began    time.Time
	capacity int
	conns    sync.Map     // *Conn by connection id
	open     atomic.Int64 // the readings in conns

	mu     lock.Mutex // guards closed
	closed map[start]closedReading
}

// A start is what the readings of a consumer that keeps crashing have in common.
type start struct {
	Partition
	host, family string
	from         int64
}

type closedReading struct {
	*reading
	client Client
	at     time.Duration
}

// overlapMax is longer than a fetch waits for records, after which the broker notices that its connection has ended.
const overlapMax = 10 * time.Second

// NewTable returns an empty table.
func NewTable(capacity int) *Table {
	return &Table{began: time.Now(), capacity: capacity, closed: map[start]closedReading{}}
}

// A Conn has the readings of one connection.
type Conn struct {
	table  *Table
	client Client
	family string

	mu       lock.Mutex // guards the fields below
	readings map[Partition]*reading
	lacks    bool // there was no room for some
}

// Conn returns the readings of a connection, which ends with ctx. It calls identify only for a new one.
func (t *Table) Conn(ctx context.Context, id uint64, identify func() Client) *Conn {
	if c, known := t.conns.Load(id); known {
		return c.(*Conn)
	}
	client := identify()
	client.ID = strings.Clone(CutID(client.ID)) // keeps I4
	c := &Conn{table: t, client: client, family: Family(client.ID), readings: map[Partition]*reading{}}
	t.conns.Store(id, c)
	context.AfterFunc(ctx, func() { t.close(id, c) })
	return c
}

// A Fetch is one partition of a request, and what became of it.
type Fetch struct {
	Partition
	Offset int64
	Served bool // the response has records
	// Throttle is how long a quota makes the client wait. It counts as fetching for that long.
	Throttle time.Duration
}

// Note records a fetch that was answered at a time.
func (c *Conn) Note(f Fetch, at time.Time) {
	now := at.Sub(c.table.began)
	c.mu.Lock()
	r := c.readings[f.Partition]
	if r == nil {
		c.mu.Unlock()
		r = c.table.begin(c, f, now)
		c.mu.Lock()
	}
	defer c.mu.Unlock()
	if r != nil {
		r.fetch(f.Offset, f.Served, now)
		r.fetchedAt += f.Throttle
	}
}

func (c *Conn) startAt(p Partition, from int64) start { return start{p, c.client.Host, c.family, from} }

// begin adds a reading to a connection. It returns nil if there is no room, or the connection has ended. keeps I1, I2
func (t *Table) begin(c *Conn, f Fetch, now time.Duration) *reading {
	if t.open.Load() >= int64(t.capacity) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.lacks = true
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.readings == nil {
		return nil
	}
	r, key := newReading(f.Offset, now), c.startAt(f.Partition, f.Offset)
	if old, found := t.closed[key]; found {
		r.succeed(old.reading)
		delete(t.closed, key)
	}
	c.readings[f.Partition] = r
	t.open.Add(1)
	return r
}

// succeedLate joins a reading to a predecessor whose end was noticed only after it had begun. Both locks are held.
func (t *Table) succeedLate(c *Conn, p Partition, r *reading) {
	key := c.startAt(p, r.from)
	old, found := t.closed[key]
	if !found || r.restarted || old.firstFromAt > r.firstFromAt {
		return
	}
	if overlap := old.at - r.firstFromAt; overlap >= 0 && overlap <= overlapMax {
		r.succeed(old.reading)
		delete(t.closed, key)
	}
}

// close keeps the readings of a connection that has ended: its consumer may restart, or may have paused until it was closed as idle.
func (t *Table) close(id uint64, c *Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	for p, r := range c.readings {
		t.succeedLate(c, p, r)
		t.makeRoom()
		t.closed[c.startAt(p, r.from)] = closedReading{new(*r), c.client, time.Since(t.began)}
	}
	t.open.Add(-int64(len(c.readings)))
	c.readings = nil
	t.conns.CompareAndDelete(id, c)
}

// makeRoom drops the older half of the closed readings if they are too many, so that the sort is rare. mu is held. keeps I1
func (t *Table) makeRoom() {
	if len(t.closed) < t.capacity {
		return
	}
	times := make([]time.Duration, 0, len(t.closed))
	for _, r := range t.closed {
		times = append(times, r.fetchedAt)
	}
	slices.Sort(times)
	maps.DeleteFunc(t.closed, func(_ start, r closedReading) bool { return r.fetchedAt <= times[len(times)/2] })
}

// Of returns the readings of some partitions. complete is false if the table has had no room for one, or if they are more than limit.
func (t *Table) Of(wanted map[Partition]bool, limit int) (found map[Partition][]Reading, complete bool) {
	found, complete = map[Partition][]Reading{}, true
	now := time.Since(t.began)
	add := func(p Partition, r *reading, c Client, closed bool) {
		if !wanted[p] {
			return
		}
		if limit--; limit < 0 {
			complete = false
			return
		}
		found[p] = append(found[p], r.show(c, closed, now))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, value := range t.conns.Range {
		c := value.(*Conn)
		c.mu.Lock()
		complete = complete && !c.lacks
		for p, r := range c.readings {
			if wanted[p] {
				t.succeedLate(c, p, r)
			}
			add(p, r, c.client, false)
		}
		c.mu.Unlock()
	}
	for key, r := range t.closed {
		add(key.Partition, r.reading, r.client, true)
	}
	return found, complete
}
