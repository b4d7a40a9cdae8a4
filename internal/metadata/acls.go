package metadata

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/kmeta"
)

// aclChangesMax is how many changes of ACLs an image remembers.
const aclChangesMax = 256

// An ACLChange is the addition or removal of one ACL.
type ACLChange struct {
	ACL     *ACL
	Removed bool
}

// LastACLChange identifies the ACLs of an image: two images with the same result have the same ACLs. It is nil before the first ACL.
func (i *Image) LastACLChange() *ACLChange {
	if len(i.aclChanges) == 0 {
		return nil
	}
	return i.aclChanges[len(i.aclChanges)-1]
}

// ACLChangesSince returns the changes after the LastACLChange of an earlier image. known is false if this image does not remember that one.
func (i *Image) ACLChangesSince(last *ACLChange) (_ []*ACLChange, known bool) {
	at := slices.Index(i.aclChanges, last)
	return i.aclChanges[at+1:], at >= 0
}

// ACLsNamed returns the ACLs that have exactly a resource name and, unless it is nil, a principal. They go by id.
func (i *Image) ACLsNamed(name string, principal *string) (all []*ACL) {
	prefix := strconv.Quote(name)
	if principal != nil {
		prefix += strconv.Quote(*principal)
	}
	i.aclsByName.Ascend(prefix, func(key string, a *ACL) bool {
		matches := strings.HasPrefix(key, prefix)
		if matches {
			all = append(all, a)
		}
		return matches
	})
	slices.SortFunc(all, func(a, b *ACL) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	return all
}

func aclNameKey(a *ACL) string {
	return strconv.Quote(a.ResourceName) + strconv.Quote(a.Principal) + string(a.ID[:])
}

func (d *draft) addACL(a *ACL) {
	d.removeACL(a.ID)
	d.noteACLChange(&ACLChange{ACL: a})
	own(d, aclTree, &d.img.acls).Set(string(a.ID[:]), a)
	own(d, aclNameTree, &d.img.aclsByName).Set(aclNameKey(a), a)
}

func (d *draft) removeACL(id kmeta.UUID) (found bool) {
	a := d.img.ACL(id)
	if a == nil {
		return false
	}
	d.noteACLChange(&ACLChange{ACL: a, Removed: true})
	own(d, aclTree, &d.img.acls).Delete(string(id[:]))
	own(d, aclNameTree, &d.img.aclsByName).Delete(aclNameKey(a))
	return true
}

// noteACLChange comes before the trees are changed. Until then, the draft shares its list of changes with other images.
func (d *draft) noteACLChange(c *ACLChange) {
	last := d.img.aclChanges
	if d.owned&aclTree == 0 {
		last = slices.Clip(last)
	}
	d.img.aclChanges = append(last[max(0, len(last)+1-aclChangesMax):], c)
	d.changes.acls = true
}
