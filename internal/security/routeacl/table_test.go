package routeacl

import (
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
)

// keeps I2
func TestUnlistedRouteNeedsAlter(t *testing.T) {
	p := Needs(private.AdminKey, "/absent")
	if p.Resource != acl.Cluster || !slices.Equal(p.Operations, []acl.Operation{acl.Alter}) {
		t.Errorf("it needs %+v", p)
	}
}
