package node

import (
	"fmt"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/audit"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// An access decides what clients may do, and how fast: it has the authorizer, the quotas and the audit log.
type access struct {
	*process
	authorizer *acl.Authorizer // nil without authorizer.class.name
	audit      *audit.Log
	quotas     *quota.Manager
}

// openAuditLog returns a log that writes nothing, unless there is an authorizer or a file for it.
func openAuditLog(p *process, cfg *configuration) (*audit.Log, error) {
	out := p.loggers.named(loggerAudit)
	if cfg.Security.Authorizer == "" && cfg.Security.AuditFile == "" {
		out = slog.New(slog.DiscardHandler)
	}
	auditLog, err := audit.Open(cfg.Security.AuditFile, out)
	if err != nil {
		return nil, fmt.Errorf("audit.log.file: %w", err)
	}
	p.onClose(func() {
		if err := auditLog.Close(); err != nil {
			p.log.Error("cannot close the audit log", "error", err)
		}
	})
	return auditLog, nil
}

// newAccess lets the authorizer and the quotas read the committed metadata, so that a change applies even while the broker is busy
// with an earlier one.
func newAccess(q *metadataQuorum, auditLog *audit.Log) *access {
	cfg := q.cfg
	users := newLocalUsers(cfg, q.committed)
	auditLog.IsUser = func(name string) bool { return users.IsLocalUser(name, "") }
	var authorizer *acl.Authorizer
	if cfg.Security.Authorizer != "" {
		authorizer = acl.New(acl.Options{
			Image: q.committed, Current: q.caughtUp, OnDeny: auditLog.Denied,
			SuperUsers: cfg.Security.SuperUsers, AllowIfNoACLs: cfg.Security.AllowIfNoACLs,
		})
	}
	quotas := quota.NewManager(q.committed, quota.Windows{Count: cfg.Quota.Windows, Size: cfg.Quota.Window},
		quota.Windows{Count: cfg.Quota.ControllerWindows, Size: cfg.Quota.ControllerWindow})
	return &access{process: q.process, authorizer: authorizer, audit: auditLog, quotas: quotas}
}

// warnOfIgnoredACLs warns if the metadata has ACLs that this node does not enforce.
func (a *access) warnOfIgnoredACLs(img *metadata.Image) {
	if a.authorizer == nil && img.ACLCount() > 0 {
		a.log.Warn("the cluster has ACLs, but authorizer.class.name is not set: this node allows every operation", "acls", img.ACLCount())
	}
}

func (a *access) auditLogin(c *wire.Conn, mechanism, user string, err error) {
	attempt := audit.Attempt{Listener: c.Listener(), Host: c.RemoteIP(), Mechanism: mechanism, User: user, ClientID: c.LoginClientID()}
	a.audit.Login(attempt, err)
}

// kafkaFetcher matches the client id with which a Kafka broker replicates.
var kafkaFetcher = lazy.Regexp(`^broker-\d+-fetcher-\d+$`)

// isNode reports whether a request comes from a node of the cluster. Without an authorizer, its client id is believed.
func (a *access) isNode(req *wire.Request) bool {
	s := req.Session()
	s.Authorizer = a.authorizer
	named := peer.IsClientID(s.ClientID) || (req.Key == kmsg.Fetch.Int16() && kafkaFetcher().MatchString(s.ClientID))
	return named && s.Has(acl.ClusterAction, acl.Cluster, acl.ClusterName)
}

func (a *access) isNodeUser(user string) bool {
	return acl.Session{Authorizer: a.authorizer, Principal: auth.User(user)}.Has(acl.ClusterAction, acl.Cluster, acl.ClusterName)
}
