package mirror

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/transfer"
)

// This file remembers which users and ACLs of the target are copies, so that only those follow the source. keeps I17

// Rights are the ACLs or the users of both clusters, each with its version. That of a user changes with its password, and is empty if
// the cluster does not tell it.
type Rights[T comparable] struct {
	kind           string
	Describe       func(T) string
	Source, Target map[T]string
	// Implied has those of Source that only follow from others there. A reversal must not take them for removed.
	Implied map[T]bool
}

const (
	aclKind, userKind = "acl", "user"
	// ACLVersion is that of all ACLs, which never change.
	ACLVersion = "1"
	// GrantKeptFor is how long a new grant outlasts a pass that has read both clusters before it.
	GrantKeptFor = time.Minute
)

// A Grant says where a right of the target has come from.
type Grant struct {
	// Versions has those that are copies. There are two while a password is being changed.
	Versions []string `json:"versions,omitempty"`
	Pending  bool     `json:"pending,omitempty"` // the target may never have had it
	Own      bool     `json:"own,omitempty"`     // somebody has made it separately in both clusters
	Time     int64    `json:"time,omitempty"`    // when a mirror last stored it before a change
}

func (g Grant) IsCopy(version string) bool { return slices.Contains(g.Versions, version) }

// ID follows the prefix in the keys of a right's marks.
func (r Rights[T]) ID(right T) string {
	sum := sha256.Sum256(fmt.Append(nil, right))
	return fmt.Sprintf("%s/%x", r.kind, sum[:16])
}

// A Review is what would make the target follow the source.
type Review[T comparable] struct {
	Missing   []T // the target has never had them, or it is not known
	Removed   []T // the target has had them
	Outdated  []T // copies of which the source has another version
	Withdrawn []T // copies that the source no longer has
	Warnings  []string
}

// Review brings the marks up to date, and changes no right.
func (r Rights[T]) Review(ctx context.Context, l *Link) (v Review[T], _ error) {
	err := l.State.Update(ctx, func(t *Table) {
		v = Review[T]{}
		current := map[string]bool{}
		var left, declined []string
		for right, version := range r.Source {
			id := r.ID(right)
			current[RightPrefix+id], current[GrantPrefix+id] = true, true
			switch copied, both := r.Target[right]; {
			case both:
				if g := r.noteCommon(t, right); version != "" && version != copied && g.IsCopy(copied) {
					v.Outdated = append(v.Outdated, right)
				}
			case Get[bool](t, WithheldPrefix+id):
				current[WithheldPrefix+id], declined = true, append(declined, r.Describe(right))
			case Get[bool](t, RightPrefix+id):
				v.Removed = append(v.Removed, right)
			default:
				v.Missing = append(v.Missing, right)
			}
		}
		for right, version := range r.Target {
			if _, both := r.Source[right]; both {
				continue
			}
			id := r.ID(right)
			current[RightPrefix+id], current[GrantPrefix+id] = true, true
			isCopy := r.grantOf(t, id).IsCopy(version)
			if isCopy {
				v.Withdrawn = append(v.Withdrawn, right)
			}
			if isCopy || Get[bool](t, RightPrefix+id) {
				left = append(left, r.Describe(right))
			}
		}
		r.dropMarks(t, current)
		v.Warnings = slices.Concat(Naming("The source has removed these, so remove them in the target too: %s.", left),
			Naming("The target had removed these before the reversal. Remove them at the source, or add them to the target: %s.", declined))
	})
	return v, err
}

// grantOf counts an ACL as a copy if 0.8.0 has seen it in both clusters, since that release stored no grants.
func (r Rights[T]) grantOf(t *Table, id string) Grant {
	if _, stored := t.Values[GrantPrefix+id]; !stored && r.kind == aclKind && Get[bool](t, RightPrefix+id) {
		return Grant{Versions: []string{ACLVersion}}
	}
	return Get[Grant](t, GrantPrefix+id)
}

// noteCommon marks a right that both clusters have. Users with equal keys are copies, because each password gets a random salt.
func (r Rights[T]) noteCommon(t *Table, right T) Grant {
	id, version := r.ID(right), r.Target[right]
	g := r.grantOf(t, id)
	switch equal := version != "" && version == r.Source[right]; {
	case equal && (g.IsCopy(version) || r.kind == userKind):
		g = Grant{Versions: []string{version}, Time: g.Time}
	case len(g.Versions) == 0:
		g.Own = true
	}
	if !r.Implied[right] {
		t.Set(RightPrefix+id, true)
	}
	t.Set(GrantPrefix+id, g)
	return g
}

func (r Rights[T]) dropMarks(t *Table, current map[string]bool) {
	for key := range t.Values {
		prefix, _, found := strings.Cut(key, r.kind+"/")
		if !found || current[key] {
			continue
		}
		isOldGrant := prefix == GrantPrefix && time.Since(time.UnixMilli(Get[Grant](t, key).Time)) > GrantKeptFor
		if isOldGrant || prefix == RightPrefix || prefix == WithheldPrefix {
			t.Set(key, nil)
		}
	}
}

// Give stores the grants of some versions, and then calls add. So a right is known as a copy even if the process dies in between.
func (r Rights[T]) Give(ctx context.Context, l *Link, versions map[T]string, add func() error) error {
	if len(versions) == 0 {
		return nil
	}
	err := l.State.Update(ctx, func(t *Table) {
		for right, version := range versions {
			g := Grant{Versions: []string{version}, Pending: true, Time: time.Now().UnixMilli()}
			if replaced, has := r.Target[right]; has {
				g.Versions, g.Pending = append(g.Versions, replaced), false
			}
			t.Set(GrantPrefix+r.ID(right), g)
		}
	})
	if err != nil {
		return err
	}
	if err := add(); err != nil {
		return l.Target.Blame(err)
	}
	for right, version := range versions {
		r.Target[right] = version
	}
	return nil
}

// Take calls remove for each right, and then forgets the grants. A right that the operator makes again is therefore no copy.
func (r Rights[T]) Take(ctx context.Context, l *Link, copies []T, remove func(T) error) error {
	for _, right := range copies {
		if err := remove(right); err != nil {
			return l.Target.Blame(err)
		}
		delete(r.Target, right)
	}
	return l.State.Update(ctx, func(t *Table) {
		for _, right := range copies {
			t.Set(GrantPrefix+r.ID(right), nil)
			t.Set(RightPrefix+r.ID(right), nil)
		}
	})
}

func describeACL(rule client.ACL) string {
	return fmt.Sprintf("the ACL of %s on %s %s", rule.Principal, strings.ToLower(rule.Type.String()), rule.Name)
}

// ACLs returns nil maps if either cluster has no authorizer.
func (l *Link) ACLs(ctx context.Context) (r Rights[client.ACL], warnings []string, _ error) {
	r = Rights[client.ACL]{kind: aclKind, Describe: describeACL}
	target, err := l.Target.Quick.AnyBroker().DescribeACLs(ctx, nil)
	authorizes := !errors.Is(err, kerr.SecurityDisabled)
	if err != nil && authorizes {
		return r, nil, l.Target.Blame(transfer.RequestError(err, "reading the ACLs"))
	}
	source, err := l.Source.Quick.AnyBroker().DescribeACLs(ctx, nil)
	switch {
	case errors.Is(err, kerr.SecurityDisabled):
		return r, nil, nil
	case !authorizes && (len(source) > 0 || errors.Is(err, kerr.ClusterAuthorizationFailed)):
		return r, []string{"The source's ACLs are not copied: the target has no authorizer, so it allows everything."}, nil
	case !authorizes || err != nil:
		const what = "reading the ACLs, which needs Describe on the cluster (--no-security leaves them out)"
		return r, nil, l.Source.Blame(transfer.RequestError(err, what))
	}
	r.Source, r.Target = map[client.ACL]string{}, map[client.ACL]string{}
	for _, rule := range target {
		r.Target[rule] = ACLVersion
	}
	for _, rule := range source {
		if matchesClients := acl.HostProblem(rule.Host) == ""; matchesClients {
			r.Source[rule] = ACLVersion
		}
	}
	return r, nil, nil
}

// Credentials returns the version of each SCRAM credential, and the client's principal. Kafka and 0.8.0 leave both empty.
func (s *Site) Credentials(ctx context.Context) (versions map[transfer.Credential]string, login string, _ error) {
	versions = map[transfer.Credential]string{}
	if s.Quire {
		resp, err := s.Quick.AskPrivate(ctx, transfer.AnyAddress, private.BackupRequest{Op: private.BackupLogins})
		if err == nil {
			for _, u := range resp.Logins {
				versions[transfer.Credential{User: u.User, Mechanism: u.Mechanism}] = u.Version
			}
			return versions, resp.Principal, nil
		}
		if !errors.Is(err, kerr.InvalidRequest) {
			return nil, "", s.Blame(err)
		}
	}
	listed, err := s.Quick.Users(ctx)
	for c := range listed {
		versions[c] = ""
	}
	return versions, "", s.Blame(err)
}

// Users returns nil maps if the users are not copied, or the source does not list them.
func (l *Link) Users(ctx context.Context) (r Rights[transfer.Credential], _ error) {
	r = Rights[transfer.Credential]{kind: userKind, Describe: func(c transfer.Credential) string { return "user " + c.User }}
	if len(l.Topics) > 0 {
		return r, nil
	}
	apis, err := l.Source.Quick.AnyBroker().APIs(ctx, "apiVersions")
	if _, served := apis[kmsg.DescribeUserSCRAMCredentials]; err != nil || !served {
		return r, l.Source.Blame(err)
	}
	source, _, err := l.Source.Credentials(ctx)
	if err != nil && !l.Source.Quire && !client.IsTransient(err) { // the list would only have served a warning
		return r, nil
	}
	if err != nil {
		return r, err
	}
	r.Source = source
	r.Target, _, err = l.Target.Credentials(ctx)
	return r, err
}
