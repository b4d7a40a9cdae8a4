package switching

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/comparing"
)

// takeWithdrawn moves the rights out of OnlyTarget that a mirror takes away, because one of the clusters has had them as copies.
func takeWithdrawn(d comparing.RightsDifference, t *mirror.Table) (withdrawn []string) {
	for id, text := range d.OnlyTarget {
		if g := mirror.Get[mirror.Grant](t, mirror.GrantPrefix+id); !g.Pending && g.IsCopy(d.Versions[id]) {
			withdrawn = append(withdrawn, text)
			delete(d.OnlyTarget, id)
		}
	}
	return withdrawn
}

// warnOfRehearsedRights names each user and ACL in which the clusters differ after a failover that may have been a rehearsal.
func warnOfRehearsedRights(ctx context.Context, l *mirror.Link) ([]string, error) {
	d, err := comparing.CompareRights(ctx, l)
	if client.IsDenied(err) {
		return []string{fmt.Sprintf("The users and ACLs are not compared: %v.", err)}, nil
	}
	if err == nil {
		err = l.State.Read(ctx, func(t *mirror.Table) { takeWithdrawn(d, t) })
	}
	return slices.Concat(
		mirror.NamingAll("Only the standby has these, and it keeps them. Remove those of a rehearsal, "+
			"or a later reversal copies them to the main cluster: %s.", mirror.ValuesOf(d.OnlyTarget)),
		mirror.NamingAll("Only the main cluster has these, and the mirror may add them once a rehearsal has ended: %s.",
			mirror.ValuesOf(d.OnlySource)),
		mirror.NamingAll("These users have other passwords in the standby, which keeps those that were set there: %s.", d.OtherPassword),
	), err
}

// removedInTarget returns the rights that only the source has, although the target had them when it was the main cluster.
// former is the source's state.
func removedInTarget(d comparing.RightsDifference, former *mirror.Table) map[string]string {
	removed := maps.Clone(d.OnlySource)
	maps.DeleteFunc(removed, func(id, _ string) bool { return !mirror.Get[bool](former, mirror.RightPrefix+id) })
	return removed
}

// warnOfRights names each user and ACL in which the clusters differ.
func (r *Reversal) warnOfRights(ctx context.Context) ([]string, error) {
	d, err := comparing.CompareRights(ctx, r.Link)
	if err != nil {
		return nil, err
	}
	var removed map[string]string
	var withdrawn []string
	err = r.former.State.Read(ctx, func(t *mirror.Table) { removed, withdrawn = removedInTarget(d, t), takeWithdrawn(d, t) })
	maps.DeleteFunc(d.OnlySource, func(id, _ string) bool { return removed[id] != "" })
	return slices.Concat(
		mirror.NamingAll("The old main cluster has removed these, and does not get them back. Remove them in the new one too: %s.",
			mirror.ValuesOf(removed)),
		mirror.NamingAll("Only the new main cluster has these, and the mirror may add them to the old one: %s.",
			mirror.ValuesOf(d.OnlySource)),
		mirror.NamingAll("The new main cluster has removed these, and the mirror removes them from the old one: %s.", withdrawn),
		mirror.NamingAll("Only the old main cluster has these, and it keeps them: %s.", mirror.ValuesOf(d.OnlyTarget)),
		mirror.NamingAll("These users have other passwords in the old main cluster, which keeps those that were never copied: %s.",
			d.OtherPassword),
	), err
}

// storeRights tells the new mirror which rights both clusters have had, and which of them were copied. keeps I17
func (r *Reversal) storeRights(ctx context.Context) error {
	rights, err := comparing.CompareRights(ctx, r.Link)
	if err != nil {
		return err
	}
	var removed map[string]string
	grants := map[string]mirror.Grant{} // by key
	err = r.former.State.Read(ctx, func(t *mirror.Table) {
		removed = removedInTarget(rights, t)
		for _, id := range rights.Common {
			if !mirror.Get[bool](t, mirror.RightPrefix+id) {
				grants[mirror.GrantPrefix+id] = mirror.Grant{Own: true}
			}
		}
		for key := range t.Values {
			id, isGrant := strings.CutPrefix(key, mirror.GrantPrefix)
			if !isGrant {
				continue
			}
			if g := mirror.Get[mirror.Grant](t, key); !g.Pending || rights.OnlyTarget[id] == "" {
				grants[key] = mirror.Grant{Versions: g.Versions, Own: g.Own}
			}
		}
	})
	if err != nil {
		return err
	}
	return r.State.Update(ctx, func(t *mirror.Table) {
		for key, g := range grants {
			if !g.Own || len(mirror.Get[mirror.Grant](t, key).Versions) == 0 { // the new mirror may have copied it already
				t.Set(key, g)
			}
		}
		for id := range removed {
			t.Set(mirror.WithheldPrefix+id, true)
		}
		for _, id := range rights.Common { // one may be removed before a mirror has seen it
			t.Set(mirror.RightPrefix+id, true)
		}
	})
}
