package httpserver

import (
	"fmt"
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
			build := func() (any, int) { return nil, 1 << 20 }
			_, w, done, err := HoldResponse(client, httptest.NewRequest("GET", "/", nil), budget, guardtest.Logger(t), build)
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

func TestALargeResponseWaitsForItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget, sent := memory.NewBudget(1<<20), make(chan string, 2)
		others := budget.HTTPResponses.Claim()
		others.Set(budget.Limit()) // a loan
		for _, method := range []string{"GET", "POST"} {
			go func() {
				builds := 0
				build := func() (string, int) {
					builds++
					return fmt.Sprint(method, builds), 1 << 19
				}
				r := httptest.NewRequest(method, "/", nil)
				response, _, done, err := HoldResponse(httptest.NewRecorder(), r, budget, guardtest.Logger(t), build)
				done()
				sent <- fmt.Sprintf("%s %v", response, err)
			}()
		}
		synctest.Wait()
		if got := <-sent; got != "POST1 <nil>" || len(sent) > 0 {
			t.Fatalf("without room: %s, and %d more", got, len(sent))
		}
		others.Release()
		if got, stats := <-sent, budget.HTTPResponses.Stats(); got != "GET2 <nil>" || stats.Used != 0 || stats.Refusals != 0 {
			t.Errorf("with room: %s, %+v", got, stats)
		}
	})
}
