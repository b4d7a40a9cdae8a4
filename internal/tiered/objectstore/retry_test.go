package objectstore

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	minio "github.com/minio/minio-go/v7"

	"github.com/quire-log/quire/internal/testing/must"
)

// failingUntil fails each Delete before a time.
type failingUntil struct {
	Lister
	until time.Time
	err   error
}

func (f *failingUntil) Delete(context.Context, string) error {
	if time.Now().Before(f.until) {
		return fmt.Errorf("deleting: %w", f.err)
	}
	return nil
}

func TestRetryingWaitsOnlyForFailuresThatPass(t *testing.T) {
	slowDown := minio.ErrorResponse{StatusCode: http.StatusServiceUnavailable, Code: "SlowDown"}
	refused := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	for name, c := range map[string]struct {
		err           error
		lasts, within time.Duration
		answered      bool
		fails         bool
	}{
		"a short SlowDown":       {err: slowDown, lasts: 30 * time.Second, within: 35 * time.Second},
		"an endless SlowDown":    {err: slowDown, lasts: time.Hour, within: 65 * time.Second, fails: true},
		"a restart of the store": {err: refused, lasts: 30 * time.Second, within: 35 * time.Second, answered: true},
		"a wrong endpoint":       {err: refused, lasts: time.Hour, within: 10 * time.Second, fails: true},
		"no permission":          {err: minio.ErrorResponse{StatusCode: http.StatusForbidden}, lasts: time.Second, fails: true},
		"a missing object":       {err: DamagedError{io.EOF}, lasts: time.Second, fails: true},
		"a full disk":            {err: syscall.ENOSPC, lasts: time.Second, fails: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			inner := &failingUntil{err: c.err}
			s, began := Retrying(inner), time.Now()
			if c.answered {
				must.Succeed(t, s.Delete(t.Context(), "a"))
			}
			inner.until = began.Add(c.lasts)
			err := s.Delete(t.Context(), "a")
			if took := time.Since(began); (err != nil) != c.fails || took > c.within {
				t.Errorf("%s: %v after %v", name, err, took)
			}
		})
	}
}

func TestRetryingRepeatsADownloadThatBreaksOff(t *testing.T) {
	var cut atomic.Bool
	m := &mockS3{}
	s := Retrying(serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !cut.CompareAndSwap(true, false) {
			m.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Length", "4")
		w.Header().Set("Last-Modified", time.Unix(0, 0).UTC().Format(http.TimeFormat))
		fmt.Fprint(w, "xx")
	})).(Lister))
	must.Succeed(t, PutBytes(t.Context(), s, "a", []byte("abcd")))
	cut.Store(true)
	got := make([]byte, 4)
	must.Succeed(t, s.Read(t.Context(), "a", 0, got))
	if string(got) != "abcd" || cut.Load() {
		t.Errorf("read %q", got)
	}
}
