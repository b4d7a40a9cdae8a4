package transfer

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
)

// SortDenyFirst orders rules so that adding only the first ones admits nobody whom all would refuse.
func SortDenyFirst(rules []client.ACL) {
	slices.SortStableFunc(rules, func(a, b client.ACL) int { return cmp.Compare(a.Permission, b.Permission) }) // Deny is 2, and Allow 3
}

// ACLsForCopy returns the rules that give the topic named to the protection that some rules give to the topic named from.
// It leaves out those that the cluster has for the copy, and a rule that stops all producers, which only freezes the original.
func ACLsForCopy(rules, present []client.ACL, from, to string) (added []client.ACL) {
	has := map[client.ACLEntry]bool{}
	for _, rule := range present {
		has[rule.ACLEntry] = has[rule.ACLEntry] || rule.CoversTopic(to)
	}
	ofCopy := client.ACLPattern{Type: kmsg.ACLResourceTypeTopic, Name: to, Pattern: kmsg.ACLResourcePatternTypeLiteral}
	freeze := client.ACLEntry{Principal: "User:*", Host: "*", Operation: kmsg.ACLOperationWrite, Permission: kmsg.ACLPermissionTypeDeny}
	for _, rule := range rules {
		if rule.CoversTopic(from) && !has[rule.ACLEntry] && rule.ACLEntry != freeze {
			has[rule.ACLEntry] = true
			added = append(added, client.ACL{ACLPattern: ofCopy, ACLEntry: rule.ACLEntry})
		}
	}
	SortDenyFirst(added)
	return added
}

// anybody is the entry that lets everyone read.
var anybody = client.ACLEntry{Principal: "User:*", Host: "*", Operation: kmsg.ACLOperationRead, Permission: kmsg.ACLPermissionTypeAllow}

// Readers are the rules that decide who reads a topic.
type Readers struct {
	allows, denies []client.ACLEntry
	// HasRules is false if no rule at all covers the topic. allow.everyone.if.no.acl.found then decides.
	HasRules bool
}

// Everyone are the readers of a topic in a cluster without an authorizer.
func Everyone() Readers { return Readers{allows: []client.ACLEntry{anybody}, HasRules: true} }

// ReadersOf picks the readers of a topic from the rules of its cluster.
func ReadersOf(rules []client.ACL, topic string) (r Readers) {
	for _, rule := range rules {
		if !rule.CoversTopic(topic) {
			continue
		}
		r.HasRules = true
		switch {
		case rule.Operation != kmsg.ACLOperationRead && rule.Operation != kmsg.ACLOperationAll:
		case rule.Permission == kmsg.ACLPermissionTypeAllow:
			r.allows = append(r.allows, rule.ACLEntry)
		default:
			r.denies = append(r.denies, rule.ACLEntry)
		}
	}
	return r
}

// Beyond returns a principal that may be among r and not among the readers of an original, or "" if there is none.
// It assumes the worst of what the rules do not say: who is in a group, and who reads a topic without rules.
func (r Readers) Beyond(original Readers) string {
	if !r.HasRules {
		r = Everyone()
	}
	for _, allow := range r.allows {
		if includes(r.denies, allow) {
			continue
		}
		if !includes(original.allows, allow) {
			return allow.Principal
		}
		for _, deny := range original.denies {
			areOthers := isOneUser(allow.Principal) && isOneUser(deny.Principal) && allow.Principal != deny.Principal
			if !areOthers && !includes(r.denies, deny) {
				return deny.Principal
			}
		}
	}
	return ""
}

// includes reports whether one of some entries applies to everybody to whom another does.
func includes(entries []client.ACLEntry, other client.ACLEntry) bool {
	return slices.ContainsFunc(entries, func(e client.ACLEntry) bool {
		return (e.Principal == other.Principal || e.Principal == anybody.Principal) && (e.Host == other.Host || e.Host == anybody.Host)
	})
}

func isOneUser(principal string) bool {
	return strings.HasPrefix(principal, "User:") && principal != anybody.Principal
}
