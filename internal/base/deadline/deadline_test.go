package deadline

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestWhenTheContextEnds(t *testing.T) {
	for name, c := range map[string]struct {
		after4s func(context.Context)
		want    time.Duration
	}{
		"untouched": {func(context.Context) {}, 10 * time.Second},
		"renewed":   {Renew, 14 * time.Second},
		"suspended for a minute": {func(ctx context.Context) {
			resume := Suspend(ctx)
			Renew(ctx)
			Suspend(ctx)()
			time.Sleep(time.Minute)
			resume()
		}, 70 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, cause := time.Now(), errors.New("too late")
			ctx, stop := Start(t.Context(), 10*time.Second, cause)
			defer stop()
			time.Sleep(4 * time.Second)
			c.after4s(ctx)
			predicted := time.Since(began) + Left(ctx)
			<-ctx.Done()
			Renew(ctx)
			if took := time.Since(began); took != c.want || predicted != c.want || !errors.Is(context.Cause(ctx), cause) {
				t.Errorf("%s: ended after %v, predicted %v, with %v", name, took, predicted, context.Cause(ctx))
			}
		})
	}
}
