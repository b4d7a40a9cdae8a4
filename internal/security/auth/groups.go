package auth

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// GroupType is the type by which ACLs and super.users name a group of users.
const GroupType = "Group"

// GroupsMax and groupsBytesMax bound the groups of one user, which every decision reads and every forwarded request carries.
const (
	GroupsMax      = 1000
	groupsBytesMax = 64 << 10
)

const groupSeparator = "\x00"

// Groups is a set of group names. It is a string, so that principals and sessions can be compared. The zero value is the empty set.
type Groups string

// UnknownGroups are those of a login that does not say in which groups its user is. No ACL allows them anything, and the Deny of
// every group applies to them. No set of names has this value.
const UnknownGroups Groups = groupSeparator

// Known returns the groups of which the user is known to be a member.
func (g Groups) Known() Groups {
	if g == UnknownGroups {
		return ""
	}
	return g
}

// NewGroups returns the set of the names that are not empty. It fails rather than leave one out, because a Deny may name that group.
func NewGroups(names ...string) (Groups, error) {
	if slices.ContainsFunc(names, func(name string) bool { return strings.Contains(name, groupSeparator) }) {
		return "", errors.New("the name of a group has a NUL character")
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" })
	joined := strings.Join(names, groupSeparator)
	if len(names) > GroupsMax || len(joined) > groupsBytesMax {
		return "", fmt.Errorf("%d groups of %d bytes exceed the limit of %d groups and %d bytes",
			len(names), len(joined), GroupsMax, groupsBytesMax)
	}
	return Groups(joined), nil
}

// Cut returns the first name and the others. A loop over it never allocates, which one over All does unless it is inlined.
func (g Groups) Cut() (first string, others Groups) {
	first, rest, _ := strings.Cut(string(g), groupSeparator)
	return first, Groups(rest)
}

// All yields the known names in ascending order.
func (g Groups) All() iter.Seq[string] {
	return func(yield func(string) bool) {
		for rest := g.Known(); rest != ""; {
			var name string
			name, rest = rest.Cut()
			if !yield(name) {
				return
			}
		}
	}
}

// Names returns the names in ascending order. The result is not nil.
func (g Groups) Names() []string { return slices.AppendSeq([]string{}, g.All()) }
