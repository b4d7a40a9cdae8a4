package node

import (
	"fmt"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/audit"
	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/internal/wire"
)

// prepareAuthorization sets up the audit log, the authorizer and the quotas. The last two read the committed
// metadata, so that a change applies even while the broker is busy with an earlier one.
func (n *Node) prepareAuthorization() (err error) {
	authorizes := n.cfg.Security.Authorizer != ""
	if path := n.cfg.Security.AuditFile; authorizes || path != "" {
		if n.audit, err = audit.Open(path, n.loggers.named(loggerAudit)); err != nil {
			return fmt.Errorf("audit.log.file: %w", err)
		}
	}
	image := func() *metadata.Image { return n.metadataLog.Image() }
	if authorizes {
		n.authorizer = acl.New(acl.Options{
			Image: image, Current: n.caughtUp, OnDeny: n.audit.Denied,
			SuperUsers: n.cfg.Security.SuperUsers, AllowIfNoACLs: n.cfg.Security.AllowIfNoACLs,
		})
	}
	n.quotas = quota.NewManager(image, quota.Windows{Count: n.cfg.Quota.Windows, Size: n.cfg.Quota.Window},
		quota.Windows{Count: n.cfg.Quota.ControllerWindows, Size: n.cfg.Quota.ControllerWindow})
	return nil
}

// caughtUp reports whether img has everything that was committed before this process started.
func (n *Node) caughtUp(img *metadata.Image) bool {
	if n.ready.Load() && n.broker != nil {
		return true
	}
	if b, c := img.Broker(n.id), img.Controller(n.id); b != nil && b.IncarnationID == n.incarnation || c != nil && c.IncarnationID == n.incarnation {
		return true
	}
	s := n.quorum.Status().Load() // controllers do not register at an old metadata.version
	return img.MetadataVersion() > 0 && img.MetadataVersion() < controller.RegistrationLevel && s.Leader >= 0 && img.Epoch() >= s.Epoch
}

// warnOfIgnoredACLs warns if the metadata has ACLs that this node does not enforce.
func (n *Node) warnOfIgnoredACLs(img *metadata.Image) {
	if n.authorizer == nil && img.ACLCount() > 0 {
		n.log.Warn("the cluster has ACLs, but authorizer.class.name is not set: this node allows every operation", "acls", img.ACLCount())
	}
}

func (n *Node) auditLogin(c *wire.Conn, mechanism, user string, err error) {
	n.audit.Login(c.Listener(), c.RemoteIP(), mechanism, user, err)
}
