package oauth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/watch"
)

const (
	fetchIntervalMin = time.Second
	// keyWaitMax is how long a login waits for an unknown key. It is below the connection timeouts of nodes and clients.
	keyWaitMax = 4 * time.Second
)

var (
	errUnknownKey  = errors.New("the token's signing key is not in the JWKS")
	errUnreachable = errors.New("the broker cannot fetch the JWKS")
)

// A keySet follows a JWKS endpoint.
type keySet struct {
	fetch                        func(context.Context) ([]byte, error)
	refresh, backoff, backoffMax time.Duration
	wanted                       chan struct{}
	state                        *watch.Value[keyState]
}

type keyState struct {
	keys    []jose.JSONWebKey // of the last successful fetch
	began   time.Time         // of the last fetch
	err     error             // likewise
	stopped bool
}

func newKeySet(s *settings) *keySet {
	return &keySet{
		fetch: s.endpoint("sasl.oauthbearer.jwks.endpoint.url").get, wanted: make(chan struct{}, 1), state: watch.New(keyState{}),
		refresh:    s.duration("sasl.oauthbearer.jwks.endpoint.refresh.ms", 3600000, time.Millisecond),
		backoff:    s.duration("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", 100, time.Millisecond),
		backoffMax: s.duration("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", 10000, time.Millisecond),
	}
}

func (k *keySet) run(ctx context.Context, log *slog.Logger) {
	defer k.state.Store(keyState{stopped: true, err: context.Canceled})
	for backoff := k.backoff; ctx.Err() == nil; {
		last, next, pause := k.state.Load(), keyState{began: time.Now()}, k.refresh
		var body []byte
		if body, next.err = k.fetch(ctx); next.err == nil {
			next.keys, next.err = parseKeys(body)
		}
		if next.err == nil {
			backoff = k.backoff
		} else {
			next.keys, pause, backoff = last.keys, backoff, min(2*backoff, k.backoffMax)
		}
		if next.err != nil && last.err == nil && ctx.Err() == nil {
			log.Error("cannot fetch the JWKS; only tokens signed by keys fetched earlier are accepted", "keys", len(next.keys), "error", next.err)
		} else if next.err == nil && last.err != nil {
			log.Info("fetched the JWKS again", "keys", len(next.keys))
		}
		k.state.Store(next)
		timing.Sleep(ctx, fetchIntervalMin) // keeps I2
		timing.SleepOrWake(ctx, pause-fetchIntervalMin, k.wanted)
	}
}

func (s keyState) matching(h jose.Header) (keys []jose.JSONWebKey) {
	for _, key := range s.keys {
		if h.KeyID == "" || h.KeyID == key.KeyID {
			keys = append(keys, key)
		}
	}
	return keys
}

// find returns the keys that may have signed a token. If there is none it asks for a fetch, so a new key works at once.
func (k *keySet) find(h jose.Header) ([]jose.JSONWebKey, error) {
	if keys := k.state.Load().matching(h); keys != nil {
		return keys, nil
	}
	asked := time.Now()
	select {
	case k.wanted <- struct{}{}:
	default:
	}
	ctx, cancel := context.WithTimeout(context.Background(), keyWaitMax)
	defer cancel()
	s, err := k.state.Await(ctx, func(s keyState) bool { return s.stopped || !s.began.Before(asked) || s.matching(h) != nil })
	switch keys := s.matching(h); {
	case keys != nil:
		return keys, nil
	case err != nil:
		return nil, fmt.Errorf("%w: no answer within %v", errUnreachable, keyWaitMax)
	case s.err != nil:
		return nil, fmt.Errorf("%w: %w", errUnreachable, s.err)
	}
	return nil, errUnknownKey
}

// verify returns the payload of a signed token. keeps I1
func (k *keySet) verify(token string) ([]byte, error) {
	token = strings.TrimRight(token, "=") // Kafka accepts a padded signature
	if strings.HasSuffix(token, ".") {
		return nil, errors.New("the token is not signed")
	}
	signed, err := jose.ParseSignedCompact(token, []jose.SignatureAlgorithm{
		jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
	})
	if err != nil {
		return nil, errors.New("the token is not a JWT with an RSA, ECDSA or EdDSA signature")
	}
	keys, err := k.find(signed.Signatures[0].Header)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		if payload, err := signed.Verify(key); err == nil {
			return payload, nil
		}
	}
	return nil, errors.New("the token's signature is wrong")
}
