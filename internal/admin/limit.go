package admin

import (
	"bytes"
	"log/slog"
	"maps"
	"net/http"

	"golang.org/x/sync/semaphore"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/httpserver"
)

// limitConcurrency runs a handler for at most the given number of requests at once, and lets the others wait. It buffers each response
// and sends it after the handler's slot is free again, so a client that stalls holds no slot. keeps I3
func limitConcurrency(requests int64, budget *memory.Budget, log *slog.Logger, h http.Handler) http.Handler {
	computing := semaphore.NewWeighted(requests)
	compute := func(r *http.Request) (_ *bufferedResponse, size int) {
		b := &bufferedResponse{header: http.Header{}, status: http.StatusOK}
		if computing.Acquire(r.Context(), 1) != nil {
			http.Error(b, "the request was canceled while it waited for others", http.StatusServiceUnavailable)
			return b, 0
		}
		defer computing.Release(1)
		h.ServeHTTP(b, r)
		return b, b.Cap()
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(r.Context())
		r.Body = http.NoBody // no route takes a body, and FormValue would wait for a client that stalls while it sends one
		b, w, done, err := httpserver.HoldResponse(w, r, budget, log, func() (*bufferedResponse, int) { return compute(r) })
		defer done()
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		maps.Copy(w.Header(), b.header)
		w.WriteHeader(b.status)
		_, _ = b.WriteTo(w) // net/http closes a connection that failed
	})
}

type bufferedResponse struct {
	bytes.Buffer
	header http.Header
	status int
}

func (b *bufferedResponse) Header() http.Header    { return b.header }
func (b *bufferedResponse) WriteHeader(status int) { b.status = status }
