package findings

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/auth/oauth"
)

// UncheckedTokens reports the listeners with which a new node would not start.
func UncheckedTokens(node int32, static map[string]string) (all []Finding) {
	for _, u := range config.FindUncheckedTokens(static) {
		all = append(all, New(false, SignOn, fmt.Sprintf("on node %d, %s", node, u.Problem), u.Remedy).OnNode(node))
	}
	return all
}

func someNames(names []string) string {
	const shown = 5
	if len(names) > shown {
		return fmt.Sprintf("%.100q and %d more", names[:shown], len(names)-shown)
	}
	return fmt.Sprintf("%.100q", names)
}

// brokersWithoutGroups returns the brokers at which a login gives no groups, and whether those are all.
func brokersWithoutGroups(img *metadata.Image) (ids []int32, all bool) {
	all = true
	for b := range img.Brokers() {
		if b.Has(private.GroupsClaimFeature) {
			all = false
		} else {
			ids = append(ids, b.ID)
		}
	}
	return ids, all
}

// GroupACLs reports the ACLs for groups if they match nobody, and the denials among them if some broker cannot tell who is a member.
func GroupACLs(img *metadata.Image) []Finding {
	without, all := brokersWithoutGroups(img)
	if len(without) == 0 {
		return nil
	}
	var principals []string
	for a := range img.ACLs() {
		denies := kmsg.ACLPermissionType(a.PermissionType) == kmsg.ACLPermissionTypeDeny
		if strings.HasPrefix(a.Principal, auth.GroupType+":") && (all || denies) {
			principals = append(principals, a.Principal)
		}
	}
	if len(principals) == 0 {
		return nil
	}
	slices.Sort(principals)
	names := someNames(slices.Compact(principals))
	if all {
		text := "the ACLs for " + names + " match nobody, because no broker reads groups from tokens"
		return []Finding{New(false, SignOn, text, "set "+oauth.GroupsClaimKey+" on every node, or remove those ACLs")}
	}
	text := fmt.Sprintf("the denials for %s can stop the wrong users at the brokers %v, which read no groups", names, without)
	return []Finding{New(false, SignOn, text, "upgrade those brokers, and set "+oauth.GroupsClaimKey+" on them")}
}

// ACLWarning says why an ACL for a principal would miss those whom it is meant for. It returns "" if there is no reason.
func ACLWarning(img *metadata.Image, principal string) string {
	kind, name, _ := strings.Cut(principal, ":")
	if kind == auth.UserType {
		return ""
	}
	switch without, all := brokersWithoutGroups(img); {
	case kind != auth.GroupType:
		return fmt.Sprintf("ACLs for %.200q match nobody: a principal is User:NAME or Group:NAME", principal)
	case name == "*":
		return "Group:* is not a wildcard: name a group, or write User:* for everyone"
	case all:
		return fmt.Sprintf("ACLs for %.200q match nobody until you set %s on every node", principal, oauth.GroupsClaimKey)
	case len(without) > 0:
		return fmt.Sprintf("the members of %.200q are unknown at the brokers %v: upgrade those, and set %s on them",
			principal, without, oauth.GroupsClaimKey)
	}
	return ""
}
