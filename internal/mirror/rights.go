package mirror

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file remembers which users and ACLs of the target are copies, so that only those follow the source. keeps I17

// rights are the ACLs or the users of both clusters, each with its version. That of a user changes with its password, and is empty if
// the cluster does not tell it.
type rights[T comparable] struct {
	kind           string
	describe       func(T) string
	source, target map[T]string
}

const (
	aclKind, userKind = "acl", "user"
	// aclVersion is that of all ACLs, which never change.
	aclVersion = "1"
	// grantKeptFor is how long a new grant outlasts a pass that has read both clusters before it.
	grantKeptFor = time.Minute
)

// A grant says where a right of the target has come from.
type grant struct {
	// Versions has those that are copies. There are two while a password is being changed.
	Versions []string `json:"versions,omitempty"`
	Pending  bool     `json:"pending,omitempty"` // the target may never have had it
	Own      bool     `json:"own,omitempty"`     // somebody has made it separately in both clusters
	Time     int64    `json:"time,omitempty"`    // when a mirror last stored it before a change
}

func (g grant) isCopy(version string) bool { return slices.Contains(g.Versions, version) }

// id follows the prefix in the keys of a right's marks.
func (r rights[T]) id(right T) string {
	sum := sha256.Sum256(fmt.Append(nil, right))
	return fmt.Sprintf("%s/%x", r.kind, sum[:16])
}

// A review is what would make the target follow the source.
type review[T comparable] struct {
	missing   []T // the target has never had them, or it is not known
	removed   []T // the target has had them
	outdated  []T // copies of which the source has another version
	withdrawn []T // copies that the source no longer has
	warnings  []string
}

// review brings the marks up to date, and changes no right.
func (r rights[T]) review(ctx context.Context, l *link) (v review[T], _ error) {
	err := l.state.update(ctx, func(t *table) {
		v = review[T]{}
		current := map[string]bool{}
		var left, declined []string
		for right, version := range r.source {
			id := r.id(right)
			current[rightPrefix+id], current[grantPrefix+id] = true, true
			switch copied, both := r.target[right]; {
			case both:
				if g := r.noteCommon(t, right); version != "" && version != copied && g.isCopy(copied) {
					v.outdated = append(v.outdated, right)
				}
			case get[bool](t, withheldPrefix+id):
				current[withheldPrefix+id], declined = true, append(declined, r.describe(right))
			case get[bool](t, rightPrefix+id):
				v.removed = append(v.removed, right)
			default:
				v.missing = append(v.missing, right)
			}
		}
		for right, version := range r.target {
			if _, both := r.source[right]; both {
				continue
			}
			id := r.id(right)
			current[rightPrefix+id], current[grantPrefix+id] = true, true
			isCopy := r.grantOf(t, id).isCopy(version)
			if isCopy {
				v.withdrawn = append(v.withdrawn, right)
			}
			if isCopy || get[bool](t, rightPrefix+id) {
				left = append(left, r.describe(right))
			}
		}
		r.dropMarks(t, current)
		v.warnings = slices.Concat(naming("The source has removed these, so remove them in the target too: %s.", left),
			naming("The target had removed these before the reversal. Remove them at the source, or add them to the target: %s.", declined))
	})
	return v, err
}

// grantOf counts an ACL as a copy if 0.8.0 has seen it in both clusters, since that release stored no grants.
func (r rights[T]) grantOf(t *table, id string) grant {
	if _, stored := t.values[grantPrefix+id]; !stored && r.kind == aclKind && get[bool](t, rightPrefix+id) {
		return grant{Versions: []string{aclVersion}}
	}
	return get[grant](t, grantPrefix+id)
}

// noteCommon marks a right that both clusters have. Users with equal keys are copies, because each password gets a random salt.
func (r rights[T]) noteCommon(t *table, right T) grant {
	id, version := r.id(right), r.target[right]
	g := r.grantOf(t, id)
	switch equal := version != "" && version == r.source[right]; {
	case equal && (g.isCopy(version) || r.kind == userKind):
		g = grant{Versions: []string{version}, Time: g.Time}
	case len(g.Versions) == 0:
		g.Own = true
	}
	t.set(rightPrefix+id, true)
	t.set(grantPrefix+id, g)
	return g
}

func (r rights[T]) dropMarks(t *table, current map[string]bool) {
	for key := range t.values {
		prefix, _, found := strings.Cut(key, r.kind+"/")
		if !found || current[key] {
			continue
		}
		isOldGrant := prefix == grantPrefix && time.Since(time.UnixMilli(get[grant](t, key).Time)) > grantKeptFor
		if isOldGrant || prefix == rightPrefix || prefix == withheldPrefix {
			t.set(key, nil)
		}
	}
}

// give stores the grants of some versions, and then calls add. So a right is known as a copy even if the process dies in between.
func (r rights[T]) give(ctx context.Context, l *link, versions map[T]string, add func() error) error {
	if len(versions) == 0 {
		return nil
	}
	err := l.state.update(ctx, func(t *table) {
		for right, version := range versions {
			g := grant{Versions: []string{version}, Pending: true, Time: time.Now().UnixMilli()}
			if replaced, has := r.target[right]; has {
				g.Versions, g.Pending = append(g.Versions, replaced), false
			}
			t.set(grantPrefix+r.id(right), g)
		}
	})
	if err != nil {
		return err
	}
	if err := add(); err != nil {
		return l.target.blame(err)
	}
	for right, version := range versions {
		r.target[right] = version
	}
	return nil
}

// take calls remove for each right, and then forgets the grants. A right that the operator makes again is therefore no copy.
func (r rights[T]) take(ctx context.Context, l *link, copies []T, remove func(T) error) error {
	for _, right := range copies {
		if err := remove(right); err != nil {
			return l.target.blame(err)
		}
		delete(r.target, right)
	}
	return l.state.update(ctx, func(t *table) {
		for _, right := range copies {
			t.set(grantPrefix+r.id(right), nil)
			t.set(rightPrefix+r.id(right), nil)
		}
	})
}
