package plan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

func userRef(principal string) declared.Ref {
	return declared.Ref{Kind: declared.UserKind, Name: principal}
}

// scramName returns the name of a principal's credentials, or "" if it cannot have any.
func scramName(principal string) string {
	name, isUser := strings.CutPrefix(principal, "User:")
	if !isUser {
		return ""
	}
	return name
}

func (p *planner) compareUsers(ctx context.Context) (err error) {
	if len(p.want.Users) == 0 {
		return nil
	}
	p.need(acl.Describe, acl.Cluster, acl.ClusterName)
	if p.aclsBefore, err = p.acls(ctx); err != nil {
		return err
	}
	credentials, err := manage.DescribeUsers(ctx, p.admin)
	if err != nil {
		return err
	}
	passwords, err := p.checkPasswords(ctx, credentials)
	if err != nil {
		return err
	}
	var unknown []string
	for _, principal := range sortedKeys(p.want.Users) {
		want, name := p.want.Users[principal], scramName(principal)
		have := credentials[name]
		action := Update
		switch {
		case want.Absent:
			action = Delete
		case len(have) == 0 && len(p.aclsBefore[principal]) == 0:
			action = Create
		}
		p.compareCredentials(action, principal, have, passwords[name])
		p.compareACLs(action, principal)
		isNew := action == Create && p.changed[userRef(principal)] != nil
		if isNew && want.Password == nil && len(credentials) > 0 && name != "" && !strings.ContainsAny(name, "*=") {
			unknown = append(unknown, name)
		}
	}
	if p.onlyCompares || !slices.ContainsFunc(p.Changes, func(c *Change) bool { return c.Kind == declared.UserKind }) {
		return nil
	}
	for _, name := range unknown[:min(len(unknown), hintsMax)] {
		hint := manage.DidYouMean(sortedKeys(credentials), name)
		p.notef("%s has no password, so it must log in another way than by SCRAM%s", name, orStop(hint))
	}
	cluster, err := p.describeCluster(ctx)
	if err != nil {
		return err
	}
	if !allows(cluster.ClusterAuthorizedOperations, acl.Alter) {
		p.problems = append(p.problems, fmt.Errorf("users and their rights: %w", denied("Alter on the cluster")))
	}
	if err := p.checkNetworks(ctx); err != nil {
		return err
	}
	return p.hintAtTopics(ctx)
}

// checkNetworks refuses a host that is a network if the cluster's metadata cannot have one.
func (p *planner) checkNetworks(ctx context.Context) error {
	i := slices.IndexFunc(p.work.newACLs, func(a client.ACL) bool { return acl.IsNetwork(a.Host) })
	if i < 0 {
		return nil
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "quire-tools", client.KafkaVersion
	versions, err := client.Call[*kmsg.ApiVersionsResponse](ctx, p.admin, "describeFeatures", req)
	if err != nil {
		return err
	}
	for _, f := range versions.FinalizedFeatures {
		if a := p.work.newACLs[i]; f.Name == metadata.MetadataVersion && f.MaxVersionLevel < metadata.CIDRLevel {
			p.problemf(userRef(a.Principal), "the host %s is a network, which needs metadata.version %s: see quire kafka-features",
				a.Host, metadata.MetadataVersionName(metadata.CIDRLevel))
		}
	}
	return nil
}

// hintsMax bounds the notes about names that may be misspelt, since each is compared with all others.
const hintsMax = 10

// orStop ends a sentence with a hint, or else with a full stop.
func orStop(hint string) string {
	if hint == "" {
		return "."
	}
	return hint
}

func (p *planner) compareACLs(action Action, principal string) {
	ref, want, have := userRef(principal), p.want.Users[principal], p.aclsBefore[principal]
	if p.aclsBefore == nil && len(want.ACLs) > 0 {
		p.problem(ref, errors.New(manage.NoAuthorizer))
		return
	}
	added, removed := without(want.ACLs, have), without(have, want.ACLs)
	if p.want.Partial {
		removed = without(have, without(have, want.Withdrawn))
	}
	if len(added)+len(removed) == 0 {
		return
	}
	c := p.change(action, ref)
	c.addRights(Create, added)
	c.addRights(Delete, removed)
	p.work.newACLs, p.work.oldACLs = append(p.work.newACLs, added...), append(p.work.oldACLs, removed...)
	if slices.ContainsFunc(removed, isDenial) && !want.Absent {
		c.causef("Without a denial, it may do all that any ACL allows there.")
	}
	allowsRead := func(typ kmsg.ACLResourceType) func(client.ACL) bool {
		return func(a client.ACL) bool {
			reads := a.Operation == acl.Read || (a.Operation == kmsg.ACLOperationAll && typ == acl.Group)
			return a.Type == typ && reads && a.Permission == kmsg.ACLPermissionTypeAllow
		}
	}
	mayUse := slices.Concat(want.ACLs, p.want.Users["User:*"].ACLs, p.aclsBefore["User:*"])
	if slices.ContainsFunc(added, allowsRead(acl.Topic)) && !slices.ContainsFunc(mayUse, allowsRead(acl.Group)) && !p.want.Partial {
		c.causef("Without groups, it can read only outside a consumer group.")
	}
}

func without(all, others []client.ACL) (rest []client.ACL) {
	isOther := make(map[client.ACL]bool, len(others))
	for _, a := range others {
		isOther[a] = true
	}
	for _, a := range all {
		if !isOther[a] {
			rest = append(rest, a)
		}
	}
	return rest
}

func (c *Change) addRights(action Action, acls []client.ACL) {
	for _, r := range declared.Rights(acls) {
		c.Rights = append(c.Rights, Right{
			Action: action, Permission: r.Permission(), Operations: r.OperationNames(), Type: manage.TypeName(r.Type), Name: r.Name,
			Pattern: strings.ToLower(r.Pattern.String()), Host: r.Host, text: r.String(),
		})
	}
}

// hintAtTopics notes the new ACLs for a topic that neither exists nor is declared.
func (p *planner) hintAtTopics(ctx context.Context) error {
	undeclared := map[string]bool{}
	for _, a := range p.work.newACLs {
		_, named := p.want.Topics[a.Name]
		_, isSubject := p.want.Subjects[a.Name]
		if a.Type == acl.Topic && a.Pattern == kmsg.ACLResourcePatternTypeLiteral && a.Name != "*" && !named && !isSubject {
			undeclared[a.Name] = !declared.IsInternal(a.Name)
		}
	}
	if len(undeclared) == 0 {
		return nil
	}
	visible, err := p.visibleTopics(ctx)
	if err != nil {
		return err
	}
	known := append(sortedKeys(visible), sortedKeys(p.want.Topics)...)
	missing := slices.DeleteFunc(sortedKeys(undeclared), func(name string) bool { return visible[name] != nil || !undeclared[name] })
	for _, name := range missing[:min(len(missing), hintsMax)] {
		p.notef("A new right is for topic %s, which was not found%s", name, orStop(manage.DidYouMean(known, name)))
	}
	return nil
}
