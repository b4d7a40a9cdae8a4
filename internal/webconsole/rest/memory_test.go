package rest

import (
	"testing"
	"testing/synctest"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestAReportThatOutlastsItsRequestKeepsNoMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 64 << 20
		budget := memory.NewBudget(limit)
		pool := budget.Reports
		ctx, claim := newRequestClaim(t.Context(), pool)
		must.Succeed(t, claim.growTo(ctx, pageBytes))
		other := pool.Claim()
		other.Set(limit)

		waited := make(chan error, 1)
		go func() { waited <- claim.growTo(ctx, budget.ClaimMax()) }()
		synctest.Wait()
		if pool.Stats().Waiting != 1 {
			t.Fatal("the report does not wait for memory")
		}
		claim.release()
		other.Release()
		if err := <-waited; err == nil {
			t.Error("the waiting report got memory after the request's end")
		}
		if err := claim.growTo(ctx, pageBytes); err == nil {
			t.Error("a later report got memory after the request's end")
		}
		if used := pool.Stats().Used; used != 0 {
			t.Errorf("%d bytes stay in use", used)
		}
	})
}
