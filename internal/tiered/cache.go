package tiered

import (
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/storage"
)

const (
	// failureLifetime is how long the error of a load is cached.
	failureLifetime = time.Second
	// aheadLifetime is how long an entry that was read ahead or pinned is kept for its reader.
	aheadLifetime = 10 * time.Second
)

// A cache loads values in the background, so that a load continues when its reader reaches a deadline. keeps I6
//
// The total cost of its entries normally stays within softLimit. It grows up to capacity only while no entry is idle.
type cache[K comparable, V any] struct {
	softLimit, capacity int64
	grace               time.Duration // how long an entry counts as recently used

	mu      lock.Mutex
	entries map[K]*entry[V]
	changed chan struct{} // closed and replaced when an entry is loaded, or a reader is done with one
}

type entry[V any] struct {
	value    V
	err      error
	cost     int64
	loading  bool
	unread   bool // the entry was read ahead, and no reader has used it yet
	passed   bool // its sequential reader has moved on
	readers  int
	used     time.Time
	pinnedAt time.Time // when a sequential reader last pinned it
}

// A loader loads a value. It may reuse the memory of an evicted value, which is the zero value if none was evicted.
type loader[V any] func(evicted V) (V, error)

func newCache[K comparable, V any](softLimit, capacity int64, grace time.Duration) *cache[K, V] {
	return &cache[K, V]{softLimit: softLimit, capacity: capacity, grace: grace, entries: map[K]*entry[V]{}, changed: make(chan struct{})}
}

// pending reports whether the entry is loading, or was read ahead for a reader that may still come.
func (e *entry[V]) pending(now time.Time) bool {
	return e.loading || (e.unread && e.err == nil && now.Sub(e.used) < aheadLifetime)
}

func (e *entry[V]) pinned(now time.Time) bool { return now.Sub(e.pinnedAt) < aheadLifetime }

// wanted reports whether a reader is expected to use the entry soon.
func (e *entry[V]) wanted(now time.Time) bool { return e.pending(now) || e.pinned(now) }

// finishLoad stores the result of a load. The caller holds the cache's mutex.
func (e *entry[V]) finishLoad(value V, err error) {
	e.value, e.err = value, err
	e.loading = false
	e.used = time.Now()
}

// pin protects the entries that a sequential reader is currently reading from eviction, as long as fewer than pinnedMax are pinned.
// It returns the keys of all pinned entries, including those of other readers.
func (c *cache[K, V]) pin(current func(K) bool, pinnedMax int) (pinned []K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for key, e := range c.entries {
		if e.pinned(now) && !current(key) {
			pinned = append(pinned, key)
		}
	}
	for key, e := range c.entries {
		if len(pinned) < pinnedMax && current(key) {
			e.pinnedAt = now
			e.passed = false
			pinned = append(pinned, key)
		}
	}
	return pinned
}

// unpin marks the entries that a sequential reader has passed, so that they are evicted first.
func (c *cache[K, V]) unpin(passed func(K) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, e := range c.entries {
		if passed(key) {
			e.pinnedAt = time.Time{}
			e.passed = true
		}
	}
}

// A priority says how likely an entry is to be used again. Entries with a lower priority are evicted first.
type priority int

const (
	priorityIdle priority = iota
	priorityRecent
	priorityWanted
)

func (c *cache[K, V]) priorityOf(e *entry[V], now time.Time) priority {
	switch {
	case e.wanted(now):
		return priorityWanted
	case !e.passed && now.Sub(e.used) < c.grace:
		return priorityRecent
	}
	return priorityIdle
}

func (c *cache[K, V]) notify() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// makeRoom evicts entries until a new one with the given cost fits, and returns their values. ahead means that the new entry is a
// read-ahead. That evicts no wanted entry, and is refused if wanted entries would fill more than five sixths of the cache.
// The caller holds mu.
func (c *cache[K, V]) makeRoom(cost int64, ahead bool) (evicted []V, ok bool) {
	now := time.Now()
	for {
		var total, wanted int64
		var victim *entry[V]
		var victimKey K
		var victimPriority priority
		for key, e := range c.entries {
			total += e.cost
			if ahead && e.wanted(now) {
				wanted += e.cost
				continue
			}
			inUse := e.pending(now) || e.readers > 0 || now.Sub(e.pinnedAt) < c.grace
			if inUse {
				continue
			}
			p := c.priorityOf(e, now)
			betterVictim := victim == nil || p < victimPriority || (p == victimPriority && e.used.Before(victim.used))
			if betterVictim {
				victim, victimKey, victimPriority = e, key, p
			}
		}
		if ahead && wanted+cost > c.capacity*5/6 {
			return evicted, false
		}
		fits := total+cost <= c.capacity
		mayGrow := fits && victimPriority > priorityIdle
		if total+cost <= c.softLimit || victim == nil || mayGrow {
			return evicted, fits
		}
		evicted = append(evicted, victim.value)
		delete(c.entries, victimKey)
	}
}

// getOrLoad returns the entry of a key. If there is none, or its error has expired, it starts to load one.
// It returns nil if there is no room for that. The caller holds mu.
func (c *cache[K, V]) getOrLoad(key K, cost int64, ahead bool, load loader[V]) *entry[V] {
	if e := c.entries[key]; e != nil && (e.err == nil || time.Since(e.used) < failureLifetime) {
		return e
	}
	delete(c.entries, key)
	cost = min(cost, c.capacity/2)
	evicted, ok := c.makeRoom(cost, ahead)
	if !ok {
		return nil
	}
	e := &entry[V]{cost: cost, loading: true, unread: ahead}
	c.entries[key] = e
	var reusable V
	if len(evicted) > 0 {
		reusable = evicted[0]
	}
	go func() {
		value, err := load(reusable)
		c.mu.Lock()
		defer c.mu.Unlock()
		e.finishLoad(value, err)
		c.notify()
	}()
	return e
}

func (c *cache[K, V]) readAhead(key K, cost int64, load loader[V]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.getOrLoad(key, cost, true, load)
}

// readAheadRun loads the first consecutive keys that the cache lacks, in one call of load. It returns false if they do not all fit.
// load must replace each of its values, and may reuse their memory. If it fails, each key is loaded again when it is needed.
func (c *cache[K, V]) readAheadRun(keys []K, cost int64, load func(first K, values []V) error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	present := func(key K) bool { return c.entries[key] != nil }
	for len(keys) > 0 && present(keys[0]) {
		keys = keys[1:]
	}
	if len(keys) == 0 {
		return true
	}
	if end := slices.IndexFunc(keys, present); end >= 0 {
		keys = keys[:end]
	}
	evicted, ok := c.makeRoom(cost*int64(len(keys)), true)
	if !ok {
		return false
	}
	values := make([]V, len(keys))
	entries := make([]*entry[V], len(keys))
	copy(values, evicted)
	for i, key := range keys {
		entries[i] = &entry[V]{cost: cost, loading: true, unread: true}
		c.entries[key] = entries[i]
	}
	go func() {
		err := load(keys[0], values)
		c.mu.Lock()
		defer c.mu.Unlock()
		for i, e := range entries {
			e.finishLoad(values[i], err)
		}
		c.notify()
	}()
	return true
}

func (c *cache[K, V]) has(key K) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entries[key] != nil
}

// use calls read with the value of a key, which it loads if necessary. At the deadline it returns storage.ErrRemotePending.
func (c *cache[K, V]) use(deadline time.Time, key K, cost int64, load loader[V], read func(V)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var e *entry[V]
	for {
		ahead := !time.Now().Before(deadline) // a reader that does not wait may only start a read-ahead
		e = c.getOrLoad(key, cost, ahead, load)
		if e != nil {
			break
		}
		if !c.wait(deadline) {
			return storage.ErrRemotePending
		}
	}
	e.readers++
	defer func() {
		e.readers--
		c.notify()
	}()
	for e.loading {
		if !c.wait(deadline) {
			return storage.ErrRemotePending
		}
	}
	if e.err != nil {
		return e.err
	}
	e.unread = false
	e.passed = false
	e.used = time.Now()
	c.mu.Unlock()
	defer c.mu.Lock()
	read(e.value)
	return nil
}

// wait releases mu until the cache changes. It returns false once the deadline has passed.
func (c *cache[K, V]) wait(deadline time.Time) bool {
	changed := c.changed
	c.mu.Unlock()
	defer c.mu.Lock()
	select {
	case <-changed:
	case <-time.After(min(time.Until(deadline), time.Second)): // a pin expires without a notification
	}
	return time.Now().Before(deadline)
}

// dropIdle frees the memory of entries that nobody has used for a minute.
func (c *cache[K, V]) dropIdle() {
	c.drop(func(_ K, used time.Time) bool { return time.Since(used) > time.Minute })
}

// drop frees the entries that pick accepts, unless they are in use.
func (c *cache[K, V]) drop(pick func(key K, used time.Time) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.entries, func(key K, e *entry[V]) bool { return !e.loading && e.readers == 0 && pick(key, e.used) })
}
