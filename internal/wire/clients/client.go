package clients

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

const (
	nameBytesMax = 256
	// These bound what one row names.
	topicsMax = 1000
	groupsMax = 8
)

// cut returns the start of a text that a client has chosen. keeps I1
func cut(name string) string { return name[:min(len(name), nameBytesMax)] }

// A Client is a row of a Table. Its methods do nothing if it is nil.
type Client struct {
	table     *Table
	key       Key
	firstSeen time.Duration // by the table's clock, like all times here

	mu          lock.Mutex  // guards the fields below
	dropped     atomic.Bool // the table no longer has the row; it is loaded without mu
	connections int
	lastSeen    time.Duration
	counts      meter[counts]
	produced    int64 // bytes since firstSeen
	consumed    int64
	topics      map[string]*topicUse
	moreTopics  bool // there was no room for some
	groups      []groupUse
	failure     failure
}

type counts struct {
	traffic
	requests, batches, batchBytes int64
	throttle                      time.Duration // the longest
}

// traffic is in bytes.
type traffic struct{ produced, consumed int64 }

type topicUse struct {
	meter[traffic]
	writes, reads bool
}

type groupUse struct {
	name string
	at   time.Duration
}

type failure struct {
	api, text string
	at        time.Duration
}

// now returns the counts of the last request's period. mu is held.
func (c *Client) now() *counts { return c.counts.at(periodAt(c.lastSeen)) }

// Requested counts a request. produceBytes is its size if it is a Produce, whether or not its records are accepted, as in a quota.
func (c *Client) Requested(received time.Time, produceBytes int64) {
	if c == nil {
		return
	}
	at := received.Sub(c.table.began)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastSeen = max(c.lastSeen, at)
	c.produced += produceBytes
	n := c.now()
	n.requests++
	n.produced += produceBytes
}

// Appended counts a batch that a topic has accepted.
func (c *Client) Appended(topic string, bytes int64) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.now()
	n.batches++
	n.batchBytes += bytes
	if use := c.topic(topic); use != nil {
		use.writes = true
		use.at(c.counts.period).produced += bytes
	}
}

// Fetched counts the bytes that were read from a topic. They are 0 for a consumer that waits at its end.
func (c *Client) Fetched(topic string, bytes int64) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.consumed += bytes
	c.now().consumed += bytes
	if use := c.topic(topic); use != nil {
		use.reads = true
		use.at(c.counts.period).consumed += bytes
	}
}

// topic returns nil if there is no room for another. The name is that of the metadata, so it needs no copy. mu is held. keeps I1
func (c *Client) topic(name string) *topicUse {
	if use := c.topics[name]; use != nil {
		return use
	}
	if c.dropped.Load() || len(c.topics) == topicsMax || !c.table.takeTopic() {
		c.moreTopics = true
		return nil
	}
	if c.topics == nil {
		c.topics = map[string]*topicUse{}
	}
	c.topics[name] = &topicUse{}
	return c.topics[name]
}

// UsedGroup notes a request that a member of a group sends. The groups that were used last are kept.
func (c *Client) UsedGroup(name string) {
	if c == nil {
		return
	}
	name = cut(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	oldest := 0
	for i, g := range c.groups {
		if g.name == name {
			c.groups[i].at = c.lastSeen
			return
		}
		if g.at < c.groups[oldest].at {
			oldest = i
		}
	}
	if len(c.groups) == groupsMax {
		c.groups = slices.Delete(c.groups, oldest, oldest+1)
	}
	c.groups = append(c.groups, groupUse{strings.Clone(name), c.lastSeen}) // keeps I4
}

// Throttled notes the delay that a quota has imposed.
func (c *Client) Throttled(d time.Duration) {
	if c == nil || d <= 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.now()
	n.throttle = max(n.throttle, d)
}

// Failed notes an error in a response of an API.
func (c *Client) Failed(api, text string) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if text = cut(text); text != c.failure.text {
		c.failure.text = strings.Clone(text)
	}
	c.failure.api, c.failure.at = api, c.lastSeen
}

// Disconnect is called once by each connection that Table.Bind has given this row.
func (c *Client) Disconnect() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.connections--
}

// expire forgets the topics and groups that were last used before a time, and reports whether the whole row is that old.
func (c *Client) expire(before time.Duration) (unused bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, use := range c.topics {
		if use.period < periodAt(before) {
			delete(c.topics, name)
			c.table.topics.Add(-1)
			c.moreTopics = false
		}
	}
	c.groups = slices.DeleteFunc(c.groups, func(g groupUse) bool { return g.at < before })
	return c.connections == 0 && c.lastSeen < before
}

// drop frees what it can, since an idle connection may refer to the row for long.
func (c *Client) drop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropped.Store(true)
	c.table.topics.Add(-int64(len(c.topics)))
	c.topics, c.groups = nil, nil
}

// requestWeight is how many bytes cost a broker about as much as one request.
const requestWeight = 4 << 10

// load ranks the rows of a full table.
func (c *Client) load(p period) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	a, b := c.counts.recent(p)
	return a.produced + b.produced + a.consumed + b.consumed + requestWeight*(a.requests+b.requests)
}
