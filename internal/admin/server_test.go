package admin

import (
	"maps"
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/routeacl"
)

func TestHandlersMatchTheRouteTable(t *testing.T) {
	served := slices.AppendSeq([]string{"/livez", "/readyz"}, maps.Keys(New(Options{}).handlers()))
	listed := routeacl.Names(private.AdminKey)
	slices.Sort(served)
	slices.Sort(listed)
	if !slices.Equal(served, listed) {
		t.Errorf("the handlers serve %q, and the table lists %q", served, listed)
	}
}
