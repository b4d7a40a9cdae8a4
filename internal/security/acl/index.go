package acl

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
)

// An index is one version of the ACLs, arranged for lookup. It is immutable. keeps I4
type index struct {
	version       any
	patterns      map[pattern]bool
	rules         map[principal]map[pattern][]rule
	prefixLengths map[ResourceType][]int // ascending
}

type pattern struct {
	resource ResourceType
	kind     int8 // literal or prefixed
	name     string
}

type principal struct{ kind, name string }

var anyUser = principal{"User", wildcard}

func parsePrincipal(text string) principal {
	kind, name, _ := strings.Cut(text, ":")
	return principal{kind, name}
}

type rule struct {
	*metadata.ACL
	hosts netip.Prefix // invalid for the wildcard, and for a name or a malformed network, which never match
}

func newIndex(img *metadata.Image) *index {
	x := &index{img.ACLsVersion(), map[pattern]bool{}, map[principal]map[pattern][]rule{}, map[ResourceType][]int{}}
	for a := range img.ACLs() {
		p, who := pattern{ResourceType(a.ResourceType), a.PatternType, a.ResourceName}, parsePrincipal(a.Principal)
		x.patterns[p] = true
		if at, found := slices.BinarySearch(x.prefixLengths[p.resource], len(p.name)); p.kind == prefixed && !found {
			x.prefixLengths[p.resource] = slices.Insert(x.prefixLengths[p.resource], at, len(p.name))
		}
		if x.rules[who] == nil {
			x.rules[who] = map[pattern][]rule{}
		}
		hosts, _ := addresses(a.Host)
		x.rules[who][p] = append(x.rules[who][p], rule{a, hosts})
	}
	return x
}

// find returns the deciding ACL, if any, and whether the resource has an ACL for anybody.
func (x *index) find(who principal, host netip.Addr, op Operation, resource ResourceType, name string) (deciding *metadata.ACL, covered bool) {
	candidates := [...]map[pattern][]rule{x.rules[who], x.rules[anyUser]}
	try := func(p pattern) {
		if !x.patterns[p] {
			return
		}
		covered = true
		for _, rules := range candidates {
			for _, r := range rules[p] {
				if r.applies(host, op) && (deciding == nil || deciding.PermissionType == allow && r.PermissionType != allow) {
					deciding = r.ACL
				}
			}
		}
	}
	try(pattern{resource, literal, name})
	for _, n := range x.prefixLengths[resource] {
		if n > len(name) {
			break
		}
		try(pattern{resource, prefixed, name[:n]})
	}
	try(pattern{resource, literal, wildcard})
	return deciding, covered
}

func (r rule) applies(host netip.Addr, op Operation) bool {
	if r.Host != wildcard && !r.hosts.Contains(host.WithZone("")) {
		return false
	}
	switch Operation(r.Operation) {
	case op, kmsg.ACLOperationAll:
		return true
	case Read, Write, Delete, Alter:
		return op == Describe && r.PermissionType == allow
	case AlterConfigs:
		return op == DescribeConfigs && r.PermissionType == allow
	}
	return false
}
