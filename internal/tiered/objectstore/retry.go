package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	minio "github.com/minio/minio-go/v7"
)

const (
	// retryFor is how long a call of a Retrying store is repeated.
	retryFor = time.Minute
	// connectFor applies instead of retryFor until the server has answered once, since the endpoint may be mistyped.
	connectFor = 5 * time.Second
	backoffMax = 4 * time.Second
)

// Retrying returns a store that repeats a call while the server is overloaded, fails, or drops connections. It is for commands.
// A broker repeats its whole task instead.
func Retrying(s Lister) Lister { return &retrying{Lister: s} }

type retrying struct {
	Lister
	answered atomic.Bool
}

// classify reports whether a retry of a failed call may succeed, and whether the server has answered the call.
func classify(err error) (transient, answered bool) {
	if refusal, ok := errors.AsType[minio.ErrorResponse](err); ok {
		status := refusal.StatusCode
		busy := status == http.StatusTooManyRequests || status == http.StatusRequestTimeout || refusal.Code == "RequestTimeout"
		return busy || isThrottled(refusal) || (status >= http.StatusInternalServerError && status != http.StatusNotImplemented), true
	}
	if Damaged(err) {
		return false, true
	}
	_, network := errors.AsType[*net.OpError](err)
	return network || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF), false
}

// isThrottled reports whether a server asks to try again later. KMS does so with the status 400.
func isThrottled(refusal minio.ErrorResponse) bool {
	return strings.Contains(refusal.Code, "Throttl") || refusal.Code == "SlowDown"
}

func (s *retrying) retry(ctx context.Context, call func() error) error {
	var since time.Time
	for backoff := 100 * time.Millisecond; ; backoff = min(2*backoff, backoffMax) {
		err := call()
		transient, answered := classify(err)
		if err == nil || answered {
			s.answered.Store(true)
		}
		if !transient || ctx.Err() != nil {
			return err
		}
		if since.IsZero() {
			since = time.Now()
		}
		patience := connectFor
		if s.answered.Load() {
			patience = retryFor
		}
		if time.Since(since) >= patience {
			return fmt.Errorf("the store has failed for %v: %w", patience, err)
		}
		select {
		case <-time.After(backoff/2 + rand.N(backoff/2)):
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), err)
		}
	}
}

func (s *retrying) Put(ctx context.Context, key string, content *io.SectionReader, checksum uint32) error {
	return s.retry(ctx, func() error { return s.Lister.Put(ctx, key, io.NewSectionReader(content, 0, content.Size()), checksum) })
}

func (s *retrying) Read(ctx context.Context, key string, pos int64, parts ...[]byte) error {
	return s.retry(ctx, func() error { return s.Lister.Read(ctx, key, pos, parts...) })
}

func (s *retrying) Delete(ctx context.Context, key string) error {
	return s.retry(ctx, func() error { return s.Lister.Delete(ctx, key) })
}

func (s *retrying) List(ctx context.Context, dir string) (all []Object, err error) {
	err = s.retry(ctx, func() error {
		all, err = s.Lister.List(ctx, dir)
		return err
	})
	return all, err
}
