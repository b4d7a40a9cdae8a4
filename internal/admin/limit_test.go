package admin

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

func TestRequestsBeyondTheLimitWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hold := make(chan struct{})
		var started atomic.Int32
		log := guardtest.Logger(t)
		h := limitConcurrency(2, memory.Process(), log, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			started.Add(1)
			<-hold
		}))
		get := func() *httptest.ResponseRecorder {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
			return w
		}
		codes := make(chan int, 5)
		for range 5 {
			go func() { codes <- get().Code }()
		}
		synctest.Wait()
		if n := started.Load(); n != 2 || len(codes) > 0 {
			t.Errorf("%d requests run, and %d have ended", n, len(codes))
		}
		close(hold)
		for range 5 {
			if code := <-codes; code != http.StatusOK {
				t.Errorf("one of five: %d", code)
			}
		}
		synctest.Wait()
		if w := get(); w.Code != http.StatusOK {
			t.Errorf("afterwards: %d", w.Code)
		}
	})
}

// A stalledWriter is a client that reads nothing until done.
type stalledWriter struct {
	http.ResponseWriter
	done <-chan struct{}
}

func (w stalledWriter) Write([]byte) (int, error) { <-w.done; return 0, io.ErrClosedPipe }

func TestStalledClientsHoldNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := limitConcurrency(2, memory.Process(), nil,
			http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "ok") }))
		for range 4 {
			go h.ServeHTTP(stalledWriter{httptest.NewRecorder(), t.Context().Done()}, httptest.NewRequest("GET", "/metrics", nil))
			synctest.Wait()
		}
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil)); w.Code != http.StatusOK || w.Body.String() != "ok" {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	})
}
