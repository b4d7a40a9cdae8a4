package replica

import (
	"testing"
	"testing/synctest"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestFetchersDivideTheirShare(t *testing.T) {
	var m Manager
	m.o.Fetch = FetchOptions{ResponseMaxBytes: 10 << 20, Memory: memory.NewBudget(200 << 20)}
	for fetchers, want := range map[int64]int32{1: 10 << 20, 5: 4 << 20, 160: responseBytesMin} {
		m.runningFetchers.Store(fetchers)
		if got := m.responseMaxBytes(); got != want {
			t.Errorf("each of %d fetchers asks for %d bytes, want %d", fetchers, got, want)
		}
	}
}

func TestFetchersTakeTurnsWithResponsesOfAnySize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fetchers = 10
		budget, holders := memory.NewBudget(3<<20), make(chan *fetcher, fetchers)
		for range fetchers {
			go func() {
				f := &fetcher{response: responseBuffer{budget: budget}}
				must.Get(f.response.take(t.Context(), 2<<20))
				holders <- f
			}()
		}
		for range fetchers {
			synctest.Wait()
			if len(holders) > 2 {
				t.Errorf("%d fetchers hold a response", len(holders))
			}
			(<-holders).response.release()
		}
		if s := budget.Replication.Stats(); s.Used != 0 {
			t.Errorf("at the end: %+v", s)
		}
	})
}
