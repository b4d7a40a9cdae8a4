package acl

import (
	"bytes"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/auth"
)

// An index has the ACLs of one image, arranged for lookup. keeps I4
type index struct {
	version       *metadata.ACLChange
	patterns      map[pattern]int // how many ACLs each has
	rules         map[principal]map[pattern][]rule
	prefixLengths map[ResourceType][]int // ascending; a length may outlast its ACLs
}

type pattern struct {
	resource ResourceType
	kind     int8 // literal or prefixed
	name     string
}

type principal struct{ kind, name string }

var anyUser = principal{"User", wildcard}

// anyGroup has the denials of all groups. No ACL can name it, because a principal's type ends at the first colon.
var anyGroup = principal{kind: ":"}

func parsePrincipal(text string) principal {
	kind, name, _ := strings.Cut(text, ":")
	return principal{kind, name}
}

type rule struct {
	*metadata.ACL
	hosts netip.Prefix // invalid for the wildcard, and for a name or a malformed network, which never match
}

// update applies the changes that lead to img, or starts again if img does not remember them.
func (x *index) update(img *metadata.Image) {
	changes, known := img.ACLChangesSince(x.version)
	x.version = img.LastACLChange()
	if !known {
		x.patterns, x.rules, x.prefixLengths = map[pattern]int{}, map[principal]map[pattern][]rule{}, map[ResourceType][]int{}
		for a := range img.ACLs() {
			x.add(a)
		}
		return
	}
	for _, c := range changes {
		if c.Removed {
			x.remove(c.ACL)
		} else {
			x.add(c.ACL)
		}
	}
}

func patternOf(a *metadata.ACL) pattern {
	return pattern{ResourceType(a.ResourceType), a.PatternType, a.ResourceName}
}

// holdersOf returns the principals among whose rules an ACL is.
func holdersOf(a *metadata.ACL) []principal {
	who := parsePrincipal(a.Principal)
	if who.kind == auth.GroupType && a.PermissionType != allow {
		return []principal{who, anyGroup}
	}
	return []principal{who}
}

func (x *index) add(a *metadata.ACL) {
	p := patternOf(a)
	x.patterns[p]++
	if at, found := slices.BinarySearch(x.prefixLengths[p.resource], len(p.name)); p.kind == prefixed && !found {
		x.prefixLengths[p.resource] = slices.Insert(x.prefixLengths[p.resource], at, len(p.name))
	}
	for _, who := range holdersOf(a) {
		x.addRule(who, p, a)
	}
}

func (x *index) addRule(who principal, p pattern, a *metadata.ACL) {
	if x.rules[who] == nil {
		x.rules[who] = map[pattern][]rule{}
	}
	hosts, _ := addresses(a.Host)
	// In the order of their ids, so that all nodes name the same deciding ACL.
	at, _ := slices.BinarySearchFunc(x.rules[who][p], a.ID[:], func(r rule, id []byte) int { return bytes.Compare(r.ID[:], id) })
	x.rules[who][p] = slices.Insert(x.rules[who][p], at, rule{a, hosts})
}

func (x *index) remove(a *metadata.ACL) {
	p := patternOf(a)
	x.patterns[p]--
	if x.patterns[p] == 0 {
		delete(x.patterns, p)
	}
	for _, who := range holdersOf(a) {
		x.removeRule(who, p, a)
	}
}

func (x *index) removeRule(who principal, p pattern, a *metadata.ACL) {
	rules := x.rules[who]
	rules[p] = slices.DeleteFunc(rules[p], func(r rule) bool { return r.ID == a.ID })
	if len(rules[p]) == 0 {
		delete(rules, p)
	}
	if len(rules) == 0 {
		delete(x.rules, who)
	}
}

// appendRulesOf appends the rules of a user, of all users, and of each of the user's groups that has some.
func (x *index) appendRulesOf(all []map[pattern][]rule, who auth.Principal) []map[pattern][]rule {
	all = append(all, x.rules[principal{who.Type, who.Name}], x.rules[anyUser])
	if who.Groups == auth.UnknownGroups {
		all = append(all, x.rules[anyGroup])
	}
	for rest := who.Groups.Known(); rest != ""; {
		var group string
		group, rest = rest.Cut()
		if rules := x.rules[principal{auth.GroupType, group}]; rules != nil {
			all = append(all, rules)
		}
	}
	return all
}

// find returns the deciding ACL, if any, and whether the resource has an ACL for anybody.
func (x *index) find(
	who auth.Principal, host netip.Addr, op Operation, resource ResourceType, name string,
) (deciding *metadata.ACL, covered bool) {
	var room [8]map[pattern][]rule // so that a decision allocates nothing
	candidates := x.appendRulesOf(room[:0], who)
	try := func(p pattern) {
		if x.patterns[p] == 0 {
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
