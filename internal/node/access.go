package node

import (
	"fmt"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/audit"
	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/internal/wire"
)

// An access decides what clients may do, and how fast: it has the authorizer, the quotas and the audit log.
type access struct {
	*process
	authorizer *acl.Authorizer // nil without authorizer.class.name
	audit      *audit.Log
	quotas     *quota.Manager
}

// open sets all three up. The authorizer and the quotas read the committed metadata, so that a change applies even while the
// broker is busy with an earlier one.
func (a *access) open(cfg *configuration, q *metadataQuorum) (err error) {
	authorizes := cfg.Security.Authorizer != ""
	if authorizes || cfg.Security.AuditFile != "" {
		if a.audit, err = audit.Open(cfg.Security.AuditFile, a.loggers.named(loggerAudit)); err != nil {
			return fmt.Errorf("audit.log.file: %w", err)
		}
	}
	if authorizes {
		a.authorizer = acl.New(acl.Options{
			Image: q.committed, Current: q.caughtUp, OnDeny: a.audit.Denied,
			SuperUsers: cfg.Security.SuperUsers, AllowIfNoACLs: cfg.Security.AllowIfNoACLs,
		})
	}
	a.quotas = quota.NewManager(q.committed, quota.Windows{Count: cfg.Quota.Windows, Size: cfg.Quota.Window},
		quota.Windows{Count: cfg.Quota.ControllerWindows, Size: cfg.Quota.ControllerWindow})
	return nil
}

func (a *access) close() {
	if err := a.audit.Close(); err != nil {
		a.log.Error("cannot close the audit log", "error", err)
	}
}

// warnOfIgnoredACLs warns if the metadata has ACLs that this node does not enforce.
func (a *access) warnOfIgnoredACLs(img *metadata.Image) {
	if a.authorizer == nil && img.ACLCount() > 0 {
		a.log.Warn("the cluster has ACLs, but authorizer.class.name is not set: this node allows every operation", "acls", img.ACLCount())
	}
}

func (a *access) auditLogin(c *wire.Conn, mechanism, user string, err error) {
	a.audit.Login(c.Listener(), c.RemoteIP(), mechanism, user, err)
}
