package httpserver

import (
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

// A slowClient takes a pause for each write, and notes whether it has missed a deadline.
type slowClient struct {
	*httptest.ResponseRecorder
	pause    time.Duration
	deadline atomic.Int64
	cut      bool
}

func (c *slowClient) SetWriteDeadline(at time.Time) error {
	c.deadline.Store(at.UnixNano())
	return nil
}

func (c *slowClient) Write(p []byte) (int, error) {
	time.Sleep(c.pause)
	c.cut = c.cut || time.Now().UnixNano() > c.deadline.Load()
	return len(p), nil
}

func TestOnlyAStalledClientLosesScarceMemory(t *testing.T) {
	guardtest.Require(t, guard.SlowClient)
	synctest.Test(t, func(t *testing.T) {
		for pause, want := range map[time.Duration]bool{memory.Patience / 2: false, 2 * memory.Patience: true} {
			budget, client := memory.NewBudget(1<<20), &slowClient{ResponseRecorder: httptest.NewRecorder(), pause: pause}
			w, done, err := HoldResponse(client, 1<<20, budget, guardtest.Logger(t))
			must.Succeed(t, err)
			others := budget.HTTPResponses.Claim()
			others.Set(1 << 20)
			must.Get(w.Write(make([]byte, 1<<20)))
			done()
			if client.cut != want {
				t.Errorf("with pauses of %v, cut is %v", pause, client.cut)
			}
		}
	})
}
