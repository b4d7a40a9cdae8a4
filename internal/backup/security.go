package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/transfer"
)

// readSecurity adds the ACLs, the quotas and the SCRAM users to a manifest.
// If a source other than Quire refuses to return one of them, the backup only gets a warning.
func readSecurity(ctx context.Context, c *Cluster, m *Manifest, v *client.View, quire bool, warn func(string, ...any)) error {
	apis, err := c.AnyBroker().APIs(ctx, "apiVersions")
	if err != nil {
		return transfer.RequestError(err, "listing the APIs")
	}
	read := func(what string, key kmsg.Key, read func() error) error {
		if _, served := apis[key]; !served {
			warn("The %s are not in the backup: the source cannot list them.", what)
			return nil
		}
		err := read()
		if err != nil && !quire && !client.IsTransient(err) {
			warn("The %s are not in the backup: %v.", what, err)
			return nil
		}
		return err
	}
	readACLs := func() (err error) {
		m.ACLs, err = listACLs(ctx, c)
		if errors.Is(err, kerr.SecurityDisabled) {
			return nil
		}
		return err
	}
	readQuotas := func() (err error) {
		m.Quotas, err = listQuotas(ctx, c)
		return err
	}
	readUsers := func() error {
		if quire {
			resp, err := c.AskPrivate(ctx, v.Addresses()[0], private.BackupRequest{Op: private.BackupUsers})
			if err == nil {
				m.Users = resp.Users
			}
			return err
		}
		users, err := c.Users(ctx)
		if len(users) > 0 {
			return fmt.Errorf("the source does not give out the keys of its %d credentials, so create the users again", len(users))
		}
		return err
	}
	return errors.Join(
		read("ACLs", kmsg.DescribeACLs, readACLs),
		read("quotas", kmsg.DescribeClientQuotas, readQuotas),
		read("SCRAM users", kmsg.DescribeUserSCRAMCredentials, readUsers))
}

func listACLs(ctx context.Context, c *Cluster) (all []ACL, _ error) {
	rules, err := c.AnyBroker().DescribeACLs(ctx, nil)
	for _, r := range rules {
		all = append(all, aclOf(r))
	}
	return all, transfer.RequestError(err, "reading the ACLs")
}

func aclOf(r client.ACL) ACL {
	return ACL{int8(r.Type), r.Name, int8(r.Pattern), r.Principal, r.Host, int8(r.Operation), int8(r.Permission)}
}

func (a ACL) rule() (r client.ACL) {
	r.Type, r.Name, r.Pattern = kmsg.ACLResourceType(a.ResourceType), a.Resource, kmsg.ACLResourcePatternType(a.PatternType)
	r.Principal, r.Host = a.Principal, a.Host
	r.Operation, r.Permission = kmsg.ACLOperation(a.Operation), kmsg.ACLPermissionType(a.Permission)
	return r
}

func listQuotas(ctx context.Context, c *Cluster) (all []Quota, _ error) {
	resp, err := client.AskAny[*kmsg.DescribeClientQuotasResponse](ctx, c.Direct, &kmsg.DescribeClientQuotasRequest{})
	if err != nil {
		return nil, err
	}
	for _, e := range resp.Entries {
		q := Quota{map[string]*string{}, map[string]float64{}}
		for _, part := range e.Entity {
			q.Entity[part.Type] = part.Name
		}
		for _, v := range e.Values {
			q.Values[v.Key] = v.Value
		}
		all = append(all, q)
	}
	return all, transfer.ResponseError(resp.ErrorCode, nil, "reading the quotas, which needs DescribeConfigs on the cluster")
}

// planSecurity chooses the ACLs, quotas and users of the backup that the target lacks. Those that the target has are not changed.
func (p *Plan) planSecurity(ctx context.Context) error {
	c, m := p.cluster, p.Backup
	p.ACLs, p.Quotas, p.Users = nil, nil, nil
	if len(m.ACLs) > 0 {
		if err := p.planACLs(ctx); err != nil {
			return err
		}
	}
	if len(m.Quotas) > 0 {
		have, err := listQuotas(ctx, c)
		if err != nil {
			return err
		}
		p.Quotas = slices.DeleteFunc(slices.Clone(m.Quotas), func(q Quota) bool {
			return slices.ContainsFunc(have, q.sameEntity)
		})
	}
	if len(m.Users) > 0 {
		have, err := c.Users(ctx)
		if err != nil {
			return err
		}
		p.Users = slices.DeleteFunc(slices.Clone(m.Users), func(u private.ScramCredential) bool {
			return have[transfer.Credential{User: u.User, Mechanism: u.Mechanism}]
		})
	}
	return nil
}

// sameEntity reports whether two quotas apply to the same entity.
func (q Quota) sameEntity(other Quota) bool {
	return maps.EqualFunc(q.Entity, other.Entity, func(a, b *string) bool {
		if a == nil || b == nil {
			return a == b
		}
		return *a == *b
	})
}

func (p *Plan) planACLs(ctx context.Context) error {
	have, err := listACLs(ctx, p.cluster)
	if errors.Is(err, kerr.SecurityDisabled) {
		p.warn("The backup's %d ACLs are not restored: the cluster has no authorizer, so every client may do everything.",
			len(p.Backup.ACLs))
		return nil
	}
	if err != nil {
		return err
	}
	has := map[ACL]bool{}
	for _, a := range have {
		has[a] = true
	}
	p.ACLs = slices.DeleteFunc(slices.Clone(p.Backup.ACLs), func(a ACL) bool { return has[a] })
	return p.checkHosts(ctx)
}

// planTopicACLs protects the topics of a restore that adds no other ACLs. A topic under a new name gets the ACLs that the old name has
// now. Unless it is back in its old place, it also gets the backup's Deny. The backup's Allow may have been revoked since. keeps I13
func (p *Plan) planTopicACLs(ctx context.Context, sameCluster bool) error {
	p.ACLs = nil
	moved := slices.DeleteFunc(slices.Clone(p.Topics), func(t *Target) bool { return sameCluster && t.Name == t.From.Name })
	if len(moved) == 0 {
		return nil
	}
	var denials []client.ACL
	for _, a := range p.Backup.ACLs {
		if rule := a.rule(); rule.Permission == kmsg.ACLPermissionTypeDeny {
			denials = append(denials, rule)
		}
	}
	present, err := p.cluster.AnyBroker().DescribeACLs(ctx, nil)
	authorizes := !errors.Is(err, kerr.SecurityDisabled)
	if err != nil && authorizes {
		return transfer.RequestError(err, "reading the ACLs, to give them to the restored topics (--no-security leaves them out)")
	}
	for _, t := range moved {
		for _, rule := range transfer.ACLsForCopy(slices.Concat(denials, present), present, t.From.Name, t.Name) {
			p.ACLs = append(p.ACLs, aclOf(rule))
		}
	}
	if !authorizes && len(p.ACLs) > 0 {
		return fmt.Errorf("the backup denies %q access to a chosen topic, and the cluster has no authorizer, "+
			"so every client could read it. If that is meant, add --no-security", p.ACLs[0].Principal)
	}
	return p.checkHosts(ctx)
}

// checkHosts finds the ACLs whose host the target would refuse, before any record is restored.
// A backup can have such ACLs, because Kafka 4.3 and older releases accept any host.
func (p *Plan) checkHosts(ctx context.Context) error {
	p.ACLs = slices.DeleteFunc(p.ACLs, func(a ACL) bool {
		invalid := acl.HostProblem(a.Host) != ""
		if invalid {
			p.warn("The ACL of %q on %q is not restored: its host %q is invalid, and matched no client.", a.Principal, a.Resource, a.Host)
		}
		return invalid
	})
	i := slices.IndexFunc(p.ACLs, func(a ACL) bool { return acl.IsNetwork(a.Host) })
	if i < 0 {
		return nil
	}
	req := &kmsg.ApiVersionsRequest{ClientSoftwareName: "quire-restore", ClientSoftwareVersion: "1", NodeID: -1}
	resp, err := client.AskAny[*kmsg.ApiVersionsResponse](ctx, p.cluster.Direct, req)
	if err == nil {
		err = transfer.ResponseError(resp.ErrorCode, nil, "reading the feature levels")
	}
	if err != nil {
		return err
	}
	for _, f := range resp.FinalizedFeatures {
		if f.Name == metadata.MetadataVersion && f.MaxVersionLevel < metadata.CIDRLevel {
			return fmt.Errorf("the backup has an ACL for the network %q, which needs metadata.version %s, and the cluster has %s: "+
				"run kafka-features upgrade --feature metadata.version=%[4]d first (--no-security leaves all ACLs out)",
				p.ACLs[i].Host, metadata.MetadataVersionName(metadata.CIDRLevel),
				metadata.MetadataVersionName(f.MaxVersionLevel), metadata.CIDRLevel)
		}
	}
	return nil
}

// restoreSecurity creates the users, the quotas and the ACLs. The ACLs come last, since they may take permissions from this client.
// The step can be repeated.
func (p *Plan) restoreSecurity(ctx context.Context) error {
	if err := p.cluster.AddUsers(ctx, p.Users); err != nil {
		return err
	}
	for quotas := range slices.Chunk(p.Quotas, transfer.ItemsPerRequest) {
		req := &kmsg.AlterClientQuotasRequest{}
		for _, q := range quotas {
			var entry kmsg.AlterClientQuotasRequestEntry
			for kind, name := range q.Entity {
				entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: name})
			}
			for key, value := range q.Values {
				entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: key, Value: value})
			}
			req.Entries = append(req.Entries, entry)
		}
		resp, err := client.AskAny[*kmsg.AlterClientQuotasResponse](ctx, p.cluster.Direct, req)
		for i := 0; err == nil && i < len(resp.Entries); i++ {
			entry := resp.Entries[i]
			err = transfer.ResponseError(entry.ErrorCode, entry.ErrorMessage, "restoring a quota (--no-security leaves them out)")
		}
		if err != nil {
			return err
		}
	}
	for acls := range slices.Chunk(p.ACLs, transfer.ItemsPerRequest) {
		var rules []client.ACL
		for _, a := range acls {
			rules = append(rules, a.rule())
		}
		if err := p.cluster.AnyBroker().CreateACLs(ctx, rules); err != nil {
			return transfer.RequestError(err, "restoring an ACL (--no-security leaves them out)")
		}
	}
	return nil
}
