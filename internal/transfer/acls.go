package transfer

import (
	"cmp"
	"slices"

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
