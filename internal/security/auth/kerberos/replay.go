package kerberos

import (
	"crypto/sha256"
	"errors"
	"sync"
	"time"
)

// replaysMax bounds one generation of the replay cache. With the default clock skew it allows 1,700 logins a second.
const replaysMax = 1 << 20

// A replayCache remembers authenticators while their timestamps are acceptable. The library's own has no bound, and a
// goroutine that never ends.
type replayCache struct {
	mu                sync.Mutex // guards the fields below
	current, previous map[[16]byte]bool
	began             time.Time // of current
}

// replays is shared by all listeners, since they may share a service key. keeps I2
var replays replayCache

func (c *replayCache) add(authenticator []byte, skew time.Duration) error {
	sum := sha256.Sum256(authenticator)
	id := [16]byte(sum[:])
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.began) > 2*skew {
		c.current, c.previous, c.began = map[[16]byte]bool{}, c.current, time.Now()
	}
	switch {
	case c.current[id] || c.previous[id]:
		return errors.New("the request is a replay")
	case len(c.current) >= replaysMax:
		return errors.New("too many logins: the replay cache is full")
	}
	c.current[id] = true
	return nil
}
