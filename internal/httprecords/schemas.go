package httprecords

import (
	"errors"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/serde"
)

const (
	// encoderLife is how long a new version of a schema, or a change of the caller's rights on it, can go unnoticed.
	encoderLife = time.Second
	encodersMax = 64
)

type encoderKey struct {
	session acl.Session
	choice  serde.Choice
}

// encoders has those that were loaded since a time. It is emptied as a whole, since each is cheap to load again.
type encoders struct {
	mu     lock.Mutex
	since  time.Time
	loaded map[encoderKey]*serde.Encoder
}

func (e *encoders) get(key encoderKey) *serde.Encoder {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.since) >= encoderLife || len(e.loaded) >= encodersMax {
		e.since, e.loaded = time.Now(), map[encoderKey]*serde.Encoder{}
	}
	return e.loaded[key]
}

func (e *encoders) put(key encoderKey, encoder *serde.Encoder) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.loaded[key] = encoder
}

// encoder asks the cluster's own registry as the caller. keeps I4
func (c *call) encoder(choice serde.Choice) (*serde.Encoder, error) {
	key := encoderKey{c.session, choice}
	if e := c.encoders.get(key); e != nil {
		return e, nil
	}
	if c.o.Registry == nil {
		return nil, failf(http.StatusUnprocessableEntity, "this broker has no schema registry: set schema.registry.listener")
	}
	registry := serde.NewBuiltInRegistry(c.o.Registry(c.session))
	defer registry.Close()
	e, err := registry.EncoderOf(c.r.Context(), choice)
	refusal, refused := errors.AsType[*sr.ResponseError](err)
	switch {
	case err == nil:
		c.encoders.put(key, e)
		return e, nil
	case refused && refusal.StatusCode == http.StatusForbidden:
		return nil, failf(http.StatusForbidden, "%v", err)
	case serde.IsUnavailable(err) || c.r.Context().Err() != nil:
		return nil, err
	}
	return nil, failf(http.StatusUnprocessableEntity, "%v", err)
}
