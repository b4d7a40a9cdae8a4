package admin

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"

	"golang.org/x/sync/semaphore"
)

// largeResponse is the size above which the number of buffered responses that wait for their clients is limited.
const largeResponse = 2 << 20

// limitConcurrency runs a handler for at most the given number of requests at once, and refuses further ones. It buffers each response
// and sends it after the handler's slot is free again, so a client that stalls holds no slot. keeps I3
func limitConcurrency(requests int64, h http.Handler) http.Handler {
	computing := semaphore.NewWeighted(requests)
	sendingLarge := semaphore.NewWeighted(requests)
	compute := func(b *bufferedResponse, r *http.Request) bool {
		if !computing.TryAcquire(1) {
			return false
		}
		defer computing.Release(1)
		h.ServeHTTP(b, r)
		return true
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(r.Context())
		r.Body = http.NoBody // no route takes a body, and FormValue would wait for a client that stalls while it sends one
		b := &bufferedResponse{header: http.Header{}, status: http.StatusOK}
		admitted := compute(b, r)
		large := b.Len() > largeResponse
		if admitted && large {
			admitted = sendingLarge.TryAcquire(1)
		}
		if !admitted {
			w.Header().Set("Retry-After", "1")
			http.Error(w, fmt.Sprintf("%d requests are in progress: retry in a second", requests), http.StatusServiceUnavailable)
			return
		}
		if large {
			defer sendingLarge.Release(1)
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
