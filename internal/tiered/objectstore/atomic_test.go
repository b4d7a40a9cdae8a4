package objectstore

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quire-log/quire/internal/base/fileurl"
	"github.com/quire-log/quire/internal/testing/must"
)

// keeps I7
func TestOneOfManyCreatesAnObject(t *testing.T) {
	isolate(t)
	var mu sync.Mutex
	m := &mockS3{etags: true}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if _, exists := m.objects.Load(r.URL.Path); exists && r.Header.Get("If-None-Match") == "*" {
			w.WriteHeader(http.StatusPreconditionFailed)
			return
		}
		m.ServeHTTP(w, r)
	}))
	defer server.Close()
	for _, address := range []string{bucketAt + server.URL, fileurl.Of(t.TempDir())} {
		s := must.Get(OpenAtomic(address))
		defer s.Close()
		var creating sync.WaitGroup
		var winners, winner atomic.Int32
		for i := range 8 {
			creating.Go(func() {
				if err := s.Create(t.Context(), "a/b", bytes.Repeat([]byte{byte(i)}, 1000)); err == nil {
					winners.Add(1)
					winner.Store(int32(i))
				} else if !errors.Is(err, ErrExists) {
					t.Error(err)
				}
			})
		}
		creating.Wait()
		got := make([]byte, 1000)
		must.Succeed(t, s.Read(t.Context(), "a/b", 0, got))
		if winners.Load() != 1 || bytes.Count(got, []byte{byte(winner.Load())}) != len(got) {
			t.Errorf("%s: %d calls succeeded, the last with %d, and the object has %v", address, winners.Load(), winner.Load(), got[:5])
		}
		must.Succeed(t, s.Replace(t.Context(), "a/b", []byte("x")), s.Read(t.Context(), "a/b", 0, got[:1]))
		if got[0] != 'x' || !Damaged(s.Read(t.Context(), "a/b", 0, got[:2])) {
			t.Errorf("%s: the object was not replaced", address)
		}
	}
}
