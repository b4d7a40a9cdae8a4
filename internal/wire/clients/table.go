package clients

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/security/auth"
)

const (
	// forgetAfter is how long a row stays without a connection, and a topic or a group without a request.
	forgetAfter = 10 * time.Minute
	// topicsPerRow is how many topics the rows of a full table name on average.
	topicsPerRow = 8
)

// A Key tells clients apart. Its strings may point into a request.
type Key struct {
	User, ID          string
	Host              netip.Addr
	Software, Version string
	// Password keeps the connections from before a change of the password apart. Merge joins their rows.
	Password auth.PasswordID
}

// A Table has the clients of one broker. It is safe for concurrent use.
type Table struct {
	began    time.Time
	capacity int
	topics   atomic.Int64 // in all rows

	mu        lock.Mutex // guards the fields below
	rows      map[Key]*Client
	expiredAt time.Duration
	evicted   meter[int] // rows that made room
}

// NewTable returns a table of at most capacity rows.
func NewTable(capacity int) *Table {
	return &Table{began: time.Now(), capacity: capacity, rows: map[Key]*Client{}}
}

// Bind returns the row for a request of a connection. bound is the result for the connection's last request, or nil.
func (t *Table) Bind(bound *Client, key Key, received time.Time) *Client {
	key.User, key.ID = cut(key.User), cut(key.ID)
	if bound != nil && bound.key == key && !bound.dropped.Load() { // keeps I3
		return bound
	}
	bound.Disconnect()
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.rows[key]
	if c == nil {
		now := received.Sub(t.began)
		t.makeRoom(now)
		key.User, key.ID = strings.Clone(key.User), strings.Clone(key.ID) // keeps I4
		c = &Client{table: t, key: key, firstSeen: now, lastSeen: now}
		t.rows[key] = c
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.connections++
	return c
}

// makeRoom drops a tenth of a full table, so that the sort is rare. mu is held. keeps I1, I2
func (t *Table) makeRoom(now time.Duration) {
	if now-t.expiredAt >= periodLength {
		t.expire(now)
	}
	if len(t.rows) < t.capacity {
		return
	}
	type ranked struct {
		*Client
		load int64
	}
	all := make([]ranked, 0, len(t.rows))
	for _, c := range t.rows {
		all = append(all, ranked{c, c.load(periodAt(now))})
	}
	slices.SortFunc(all, func(a, b ranked) int {
		return cmp.Or(cmp.Compare(a.load, b.load), cmp.Compare(a.firstSeen, b.firstSeen))
	})
	for _, c := range all[:max(len(all)/10, 1)] {
		t.drop(c.Client)
		*t.evicted.at(periodAt(now))++
	}
}

// expire keeps I5. mu is held.
func (t *Table) expire(now time.Duration) {
	t.expiredAt = now
	for _, c := range t.rows {
		if c.expire(now - forgetAfter) {
			t.drop(c)
		}
	}
}

func (t *Table) drop(c *Client) {
	delete(t.rows, c.key)
	c.drop()
}

// takeTopic reports whether a row may name one more topic.
func (t *Table) takeTopic() bool {
	if t.topics.Add(1) > int64(topicsPerRow*t.capacity) {
		t.topics.Add(-1)
		return false
	}
	return true
}

// Len returns the number of rows.
func (t *Table) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.rows)
}

// Rows returns the clients in no order. evicted counts the rows that a full table has dropped in the time that the rates cover.
// isReplaced, unless it is nil, reports whether a user's password has changed since a login.
func (t *Table) Rows(node int32, at time.Time, isReplaced func(user string, old auth.PasswordID) bool) (rows []Row, evicted int) {
	now := at.Sub(t.began)
	t.mu.Lock()
	t.expire(now)
	all := slices.Collect(maps.Values(t.rows))
	current, last := t.evicted.recent(periodAt(now))
	t.mu.Unlock()
	rows = make([]Row, len(all))
	for i, c := range all {
		rows[i] = c.row(node, now)
		if c.key.Password != 0 && isReplaced != nil && isReplaced(c.key.User, c.key.Password) {
			rows[i].OldPassword = rows[i].Connections
		}
	}
	return rows, current + last
}
