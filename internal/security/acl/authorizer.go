package acl

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/auth"
)

// Options configure an Authorizer.
type Options struct {
	Image func() *metadata.Image
	// Current reports whether an image is at least as new as the start of this process.
	Current       func(*metadata.Image) bool
	SuperUsers    string // super.users
	AllowIfNoACLs bool   // allow.everyone.if.no.acl.found
	// OnDeny, if not nil, is told of the denials of Session.Allowed. It must not keep the strings.
	OnDeny func(Denial)
}

// A Denial is a refused operation.
type Denial struct {
	Session
	Operation Operation
	Resource  ResourceType
	Name      string
	Decision  Decision
}

// An Authorizer is safe for concurrent use.
type Authorizer struct {
	options    Options
	superUsers map[principal]bool
	loaded     atomic.Bool

	mu    sync.RWMutex // guards index; nothing waits under it
	index index
}

// OpenWithoutACLs reports whether everyone may use a resource until it has an ACL. a may be nil.
func (a *Authorizer) OpenWithoutACLs() bool { return a != nil && a.options.AllowIfNoACLs }

// New returns an Authorizer that follows o.Image.
func New(o Options) *Authorizer {
	a := &Authorizer{options: o, superUsers: map[principal]bool{}}
	for text := range strings.SplitSeq(o.SuperUsers, ";") {
		if text = strings.TrimSpace(text); text != "" {
			a.superUsers[parsePrincipal(text)] = true
		}
	}
	return a
}

func (a *Authorizer) isSuperUser(p auth.Principal) bool {
	if a.superUsers[principal{p.Type, p.Name}] {
		return true
	}
	for rest := p.Groups.Known(); rest != ""; {
		var group string
		group, rest = rest.Cut()
		if a.superUsers[principal{auth.GroupType, group}] {
			return true
		}
	}
	return false
}

func (a *Authorizer) isLoaded() bool {
	if !a.loaded.Load() && a.options.Current(a.options.Image()) {
		a.loaded.Store(true)
	}
	return a.loaded.Load()
}

// withIndex calls read with the index of the newest ACLs, which the first caller after a change updates.
func (a *Authorizer) withIndex(read func(*index)) {
	version := a.options.Image().LastACLChange()
	a.mu.RLock()
	if a.index.version == version {
		defer a.mu.RUnlock()
		read(&a.index)
		return
	}
	a.mu.RUnlock()

	a.mu.Lock()
	defer a.mu.Unlock()
	a.index.update(a.options.Image())
	read(&a.index)
}
