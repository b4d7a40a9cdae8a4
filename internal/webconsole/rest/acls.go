package rest

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

// An aclRow has the fields of quire acl list --json.
type aclRow struct {
	Principal  string `json:"principal"`
	Permission string `json:"permission"`
	Operation  string `json:"operation"`
	Type       string `json:"type"`
	Name       string `json:"name"`
	Pattern    string `json:"pattern"`
	Host       string `json:"host"`
}

func (r aclRow) text() string {
	return strings.Join([]string{r.Principal, r.Type, r.Name, r.Pattern, r.Permission, r.Host, r.Operation}, " ")
}

func listACLs(c *call) (any, error) {
	resp, err := (&kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}).RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	var all []aclRow
	matches := c.searched()
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			row := aclRow{
				a.Principal, strings.ToLower(a.PermissionType.String()), manage.OperationName(a.Operation),
				manage.TypeName(r.ResourceType), r.ResourceName, strings.ToLower(r.ResourcePatternType.String()), a.Host,
			}
			if matches(row.text()) {
				all = append(all, row)
			}
		}
	}
	slices.SortFunc(all, func(a, b aclRow) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Operation, b.Operation),
			cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Host, b.Host))
	})
	shown := page(c, all)
	list := map[string]any{"total": len(all), "acls": shown}
	if warnings := aclWarnings(c.img, shown); warnings != nil {
		list["warnings"] = warnings
	}
	return list, cmp.Or(c.invalid, kafkaError(resp.ErrorCode, resp.ErrorMessage))
}

// aclWarnings says why some of the first principals match nobody.
func aclWarnings(img *metadata.Image, rows []aclRow) (warnings []string) {
	const warningsMax = 5
	for _, row := range rows {
		if w := findings.ACLWarning(img, row.Principal); w != "" && len(warnings) < warningsMax && !slices.Contains(warnings, w) {
			warnings = append(warnings, w)
		}
	}
	return warnings
}

func resourceType(text string) (acl.ResourceType, error) {
	typ, err := kmsg.ParseACLResourceType(text)
	if err != nil || manage.Supported[typ] == nil {
		return 0, badRequest("%.40q is not a type of resource: expected topic, group, cluster, transactional-id, delegation-token or user", text)
	}
	return typ, nil
}

func addACLs(c *call) (any, error) {
	var body struct {
		manage.Grant
		Deny, Prefix bool
		Resources    []struct{ Type, Name string }
	}
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	body.Principal, body.Host = manage.PrincipalOf(body.Principal), cmp.Or(body.Host, "*")
	switch err, role := body.Check(), body.Producer || body.Consumer; {
	case err != nil:
		return nil, badRequest("%v", err)
	case len(body.Resources) == 0:
		return nil, badRequest("name at least one resource")
	case role == (len(body.Operations) > 0):
		return nil, badRequest("choose either a role or operations")
	case role && body.Deny:
		return nil, badRequest("denying a role would also deny Describe: name the operations")
	}
	req := kmsg.NewPtrCreateACLsRequest()
	for _, r := range body.Resources {
		typ, err := resourceType(r.Type)
		if err != nil {
			return nil, err
		}
		creation := kmsg.CreateACLsRequestCreation{
			ResourceType: typ, ResourceName: r.Name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: body.Principal, Host: body.Host, PermissionType: kmsg.ACLPermissionTypeAllow,
		}
		if typ == acl.Cluster {
			creation.ResourceName = acl.ClusterName
		} else if body.Prefix {
			creation.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
		}
		if body.Deny {
			creation.PermissionType = kmsg.ACLPermissionTypeDeny
		}
		operations, err := body.OperationsOn(typ)
		switch {
		case err != nil:
			return nil, badRequest("%v", err)
		case operations == nil:
			return nil, badRequest("this role has no operation on a %s: leave that out, or name the operations", manage.TypeName(typ))
		case creation.ResourceName == "":
			return nil, badRequest("the %s has no name: give one, or * for all", manage.TypeName(typ))
		case manage.MatchesNothing(typ, r.Name, body.Prefix):
			return nil, badRequest("no topic can match %q: give one name, or the start of the names as a prefix", r.Name)
		}
		for _, creation.Operation = range operations {
			req.Creations = append(req.Creations, creation)
		}
	}
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Results {
		if r.ErrorCode == kerr.UnsupportedVersion.Code && acl.IsNetwork(body.Host) {
			return nil, badRequest("a network as the host needs metadata.version %d: give one address, or raise the level with kafka-features upgrade", metadata.CIDRLevel)
		}
		err = cmp.Or(err, kafkaError(r.ErrorCode, r.ErrorMessage))
	}
	if warning := findings.ACLWarning(c.img, body.Principal); warning != "" {
		return map[string]string{"warning": warning}, err
	}
	return done{}, err
}

// deleteACL removes one ACL. It takes no wildcard filter, so that a missing parameter cannot remove more.
func deleteACL(c *call) (any, error) {
	q := c.query
	typ, err := resourceType(q.Get("type"))
	f := kmsg.DeleteACLsRequestFilter{
		ResourceType: typ, ResourceName: new(q.Get("name")), Principal: new(q.Get("principal")), Host: new(q.Get("host")), Operation: manage.OperationOf(q.Get("operation")),
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, PermissionType: kmsg.ACLPermissionTypeAllow,
	}
	if c.choice("pattern", "literal", "prefixed") == "prefixed" {
		f.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	if c.choice("permission", "allow", "deny") == "deny" {
		f.PermissionType = kmsg.ACLPermissionTypeDeny
	}
	if err = cmp.Or(err, c.invalid); err != nil {
		return nil, err
	} else if f.Operation < kmsg.ACLOperationAll {
		return nil, badRequest("operation=%.40q: expected the operation of the ACL, such as Read", q.Get("operation"))
	}
	resp, err := (&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{f}}).RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	r := resp.Results[0]
	if len(r.MatchingACLs) == 0 {
		return nil, cmp.Or(kafkaError(r.ErrorCode, r.ErrorMessage), notFound("there is no such ACL; it may have been deleted"))
	}
	return done{}, kafkaError(r.MatchingACLs[0].ErrorCode, r.MatchingACLs[0].ErrorMessage)
}

func explainACL(c *call) (any, error) {
	report, err := c.node.Admin.ExplainACL(c.query)
	if err != nil {
		return nil, badRequest("%v", err)
	}
	return report, nil
}
