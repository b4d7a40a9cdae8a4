package mirror

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/private"
)

// This file stores which cluster of a pair is home. keeps I16

// A Role is what a cluster stores about its pair. The other cluster stores the opposite one, once it is a target itself.
type Role struct {
	Peer string `json:"peer"` // the id of the other cluster
	Home bool   `json:"home,omitempty"`
	// Undecided means that both clusters count as home, because they changed places several times before roles were stored.
	Undecided bool  `json:"undecided,omitempty"`
	Since     int64 `json:"since"` // the newer of two roles applies
}

const undecidedNotice = "It is not known which cluster is home, so no configs and no deletions of records are copied. " +
	"While the applications use the home cluster, run quire mirror home --from HOME --bootstrap-server STANDBY."

// Opposite returns the role of the other cluster. id is that of the cluster which has r.
func (r Role) Opposite(id string) Role {
	return Role{Peer: id, Home: !r.Home || r.Undecided, Undecided: r.Undecided, Since: r.Since}
}

// hasCopied reports whether a cluster has, or has had, a copy from another.
func (s Survey) hasCopied(cluster string) bool {
	return slices.ContainsFunc(s.AllNames(), func(name string) bool {
		m := s.MirrorOf(name)
		if m.State == private.Moved {
			return m.Created > 0 && m.FormerSource == cluster
		}
		return m.State != "" && m.Cluster == cluster
	})
}

// storedRole returns the zero value unless the target has a role in this pair. reversed means that a reversal has run into it.
func (l *Link) storedRole(ctx context.Context) (r Role, reversed bool, _ error) {
	err := l.State.Read(ctx, func(t *Table) {
		r = Get[Role](t, RoleKey)
		for key := range t.Values {
			reversed = reversed || strings.HasPrefix(key, OriginalPrefix)
		}
	})
	if r.Peer != l.Source.ID {
		r = Role{}
	}
	return r, reversed, err
}

// FindRole sets the role of the target, and changes nothing in the clusters. The first mirror of a pair makes its source home.
func (l *Link) FindRole(ctx context.Context, source, target Survey) error {
	own, targetReversed, err := l.storedRole(ctx)
	var other Role
	var sourceReversed bool
	targetCopied, sourceCopied := target.hasCopied(l.Source.ID), source.hasCopied(l.Target.ID)
	if err == nil && sourceCopied {
		other, sourceReversed, err = l.Turned().storedRole(ctx)
	}
	if err != nil {
		return fmt.Errorf("finding out which cluster is home: %w", err)
	}
	found := Role{Peer: l.Source.ID, Since: max(time.Now().UnixMilli(), own.Since+1)}
	switch {
	case !targetCopied && !sourceCopied: // a role may be left from an earlier pair
	case other.Since > own.Since:
		found = other.Opposite(l.Source.ID)
	case own.Peer != "":
		found = own
	case targetCopied != sourceCopied: // this case and the next are for the pairs that 0.8.0 has begun
		found.Home = sourceCopied
	default:
		found.Undecided = targetReversed == sourceReversed
		found.Home = targetReversed || found.Undecided
	}
	l.Role.Store(&found)
	return nil
}

// StoreRole follows FindRole, and precedes the first change of the target.
func (l *Link) StoreRole(ctx context.Context) error {
	return l.State.Update(ctx, l.NoteRole)
}

func (l *Link) NoteRole(t *Table) {
	l.FollowRole(t)
	t.Set(RoleKey, l.Role.Load())
}

// FollowRole takes over a role that another command has stored since FindRole.
func (l *Link) FollowRole(t *Table) {
	if stored := Get[Role](t, RoleKey); stored.Peer == l.Source.ID && stored.Since > l.Role.Load().Since {
		l.Role.Store(&stored)
	}
}

// IntoHome reports whether the target is the home cluster.
func (l *Link) IntoHome() bool { return l.Role.Load().Home }

// RoleWarnings names what the target's role keeps the mirror from doing.
func (l *Link) RoleWarnings() (all []string) {
	if l.Role.Load().Undecided {
		all = append(all, undecidedNotice)
	}
	if l.IntoHome() && l.RetentionMs != 0 {
		all = append(all, "--retention has no effect, because the target is the home cluster. See quire mirror home.")
	}
	return all
}

// An Original describes a topic before a reversal closed it, for the case that it is deleted and copied anew.
type Original struct {
	Successor string            `json:"successor"` // its topic id
	Configs   map[string]string `json:"configs,omitempty"`
	Replicas  int               `json:"replicas"`
}

// OriginalOf returns the zero value unless a topic was turned around to follow the one with that id.
func OriginalOf(t *Table, name, sourceID string) Original {
	if o := Get[Original](t, OriginalPrefix+name); o.Successor == sourceID {
		return o
	}
	return Original{}
}
