package node

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestAFailedLookupLocksNoHostOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var resolves atomic.Bool
		r := hostResolver{lookup: func(context.Context, string, string) ([]netip.Addr, error) {
			if !resolves.Load() {
				return nil, errors.New("no such host")
			}
			return []netip.Addr{netip.IPv6Loopback()}, nil
		}}
		p := &process{lifetime: newLifetime(), log: slog.New(slog.DiscardHandler)}
		known := make(chan bool, 1)
		apply := func(addresses map[string][]netip.Addr) { known <- len(addresses["app"]) == 1 }
		r.follow(p, []string{"app"}, apply)
		<-known
		resolves.Store(true)
		if !<-known {
			t.Error("the retry found no address")
		}
		p.background.Wait()
		resolves.Store(false)
		r.follow(p, []string{"app"}, apply)
		if !<-known {
			t.Error("the host lost its address")
		}
	})
}
