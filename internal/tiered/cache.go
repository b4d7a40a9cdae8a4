package tiered

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/storage"
)

const (
	// failureLifetime is how long readers get a load's error before it is tried again.
	failureLifetime = time.Second
	// aheadLifetime is how long an entry that was read ahead, or read in part, is kept for its reader.
	aheadLifetime = 10 * time.Second
)

// A cache loads values in the background, so that a load outlives a reader that gives up. keeps I6
//
// It grows beyond its usual size only while every entry is wanted, or was used within grace and not passed by its reader.
type cache[K comparable, V any] struct {
	usual, capacity int64 // of the entries' costs
	grace           time.Duration

	mu      lock.Mutex
	entries map[K]*entry[V]
	changed chan struct{} // closed and replaced when an entry is loaded or released
}

type entry[V any] struct {
	value   V
	err     error
	cost    int64
	loading bool
	unread  bool
	passed  bool // its reader has moved on
	readers int
	used    time.Time
	held    time.Time // when a sequential reader was last at it
}

// A loader returns a value. It may reuse the memory of an evicted one, which may be zero.
type loader[V any] func(evicted V) (V, error)

func newCache[K comparable, V any](usual, capacity int64, grace time.Duration) *cache[K, V] {
	return &cache[K, V]{usual: usual, capacity: capacity, grace: grace, entries: map[K]*entry[V]{}, changed: make(chan struct{})}
}

// pending reports whether the entry is loading, or was read ahead for a reader that may still come.
func (e *entry[V]) pending(now time.Time) bool {
	return e.loading || e.unread && e.err == nil && now.Sub(e.used) < aheadLifetime
}

// wanted reports whether the entry is pending or held.
func (e *entry[V]) wanted(now time.Time) bool {
	return e.pending(now) || now.Sub(e.held) < aheadLifetime
}

// hold marks the entries that a sequential reader is at, unless most are marked already. It returns the keys of all marked entries.
func (c *cache[K, V]) hold(current func(K) bool, most int) (held []K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for key, e := range c.entries {
		if now.Sub(e.held) < aheadLifetime && !current(key) {
			held = append(held, key)
		}
	}
	for key, e := range c.entries {
		if len(held) < most && current(key) {
			e.held, e.passed, held = now, false, append(held, key)
		}
	}
	return held
}

// release undoes hold.
func (c *cache[K, V]) release(passed func(K) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, e := range c.entries {
		if passed(key) {
			e.held, e.passed = time.Time{}, true
		}
	}
}

// worth orders entries for eviction: 0 if nobody is likely to need it, 2 if it is wanted.
func (c *cache[K, V]) worth(e *entry[V], now time.Time) int {
	switch {
	case e.wanted(now):
		return 2
	case !e.passed && now.Sub(e.used) < c.grace:
		return 1
	}
	return 0
}

func (c *cache[K, V]) notify() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// makeRoom evicts the least recently used entries until cost fits, but none that was held within grace. Read-ahead evicts no
// wanted entry, and may not grow those beyond five sixths of the cache. mu is held.
func (c *cache[K, V]) makeRoom(cost int64, ahead bool) (evicted []V, ok bool) {
	for now := time.Now(); ; {
		var total, wanted int64
		var victimWorth int
		var victim *entry[V]
		var victimKey K
		for key, e := range c.entries {
			worth := c.worth(e, now)
			if total += e.cost; ahead && e.wanted(now) {
				wanted += e.cost
			} else if busy := e.pending(now) || e.readers > 0 || now.Sub(e.held) < c.grace; !busy && (victim == nil || cmp.Or(worth-victimWorth, e.used.Compare(victim.used)) < 0) {
				victim, victimKey, victimWorth = e, key, worth
			}
		}
		switch {
		case ahead && wanted+cost > c.capacity*5/6:
			return evicted, false
		case total+cost <= c.usual || victim == nil || total+cost <= c.capacity && victimWorth > 0:
			return evicted, total+cost <= c.capacity
		}
		evicted = append(evicted, victim.value)
		delete(c.entries, victimKey)
	}
}

// start returns the entry of a key, and begins to load it if there is room; or nil. mu is held.
func (c *cache[K, V]) start(key K, cost int64, ahead bool, load loader[V]) *entry[V] {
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
	go func() {
		value, err := load(append(evicted, *new(V))[0])
		c.mu.Lock()
		defer c.mu.Unlock()
		e.value, e.err, e.loading, e.used = value, err, false, time.Now()
		c.notify()
	}()
	return e
}

func (c *cache[K, V]) readAhead(key K, cost int64, load loader[V]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.start(key, cost, true, load)
}

// readAheadRun loads the first run of absent keys in one call, and is false if they do not all fit.
// load replaces the values, which are evicted or zero ones. If it fails, each key is loaded again when it is needed.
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
	values, entries := make([]V, len(keys)), make([]*entry[V], len(keys))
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
			e.value, e.err, e.loading, e.used = values[i], err, false, time.Now()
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

// use calls read with the value of a key, unless it is not loaded by the deadline.
func (c *cache[K, V]) use(deadline time.Time, key K, cost int64, load loader[V], read func(V)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var e *entry[V]
	for {
		if e = c.start(key, cost, !time.Now().Before(deadline), load); e != nil {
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
	e.unread, e.passed, e.used = false, false, time.Now()
	c.mu.Unlock()
	defer c.mu.Lock()
	read(e.value)
	return nil
}

// wait releases mu until something changes, and is false at the deadline.
func (c *cache[K, V]) wait(deadline time.Time) bool {
	changed := c.changed
	c.mu.Unlock()
	defer c.mu.Lock()
	select {
	case <-changed:
	case <-time.After(min(time.Until(deadline), time.Second)): // a hold may have ended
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
