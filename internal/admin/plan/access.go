package plan

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
)

// A need is an operation on a resource.
type need struct {
	op       acl.Operation
	resource acl.ResourceType
	name     string
}

func (n need) String() string {
	return manage.OperationName(n.op) + " on " + declared.ResourceName(n.resource, n.name)
}

var administration = need{acl.Alter, acl.Cluster, acl.ClusterName}

func (p *planner) need(op acl.Operation, resource acl.ResourceType, name string) {
	p.needs = append(p.needs, need{op, resource, name})
}

// An access decides operations before and after the plan, with a broker's own authorizer. It knows no super user.
type access struct{ before, after *acl.Authorizer }

func (a access) had(who auth.Principal, host netip.Addr, n need) bool {
	return acl.Session{Authorizer: a.before, Principal: who, Host: host}.Has(n.op, n.resource, n.name)
}

func (a access) has(who auth.Principal, host netip.Addr, n need) bool {
	return acl.Session{Authorizer: a.after, Principal: who, Host: host}.Has(n.op, n.resource, n.name)
}

func (a access) loses(who auth.Principal, host netip.Addr, n need) bool {
	return a.had(who, host, n) && !a.has(who, host, n)
}

func authorizerOf(acls []client.ACL, openWithoutACLs bool) (*acl.Authorizer, error) {
	records := make([]kmeta.Record, len(acls))
	for i, a := range acls {
		record := &metadata.ACL{
			ResourceType: int8(a.Type), ResourceName: a.Name, PatternType: int8(a.Pattern), Principal: a.Principal, Host: a.Host,
			Operation: int8(a.Operation), PermissionType: int8(a.Permission),
		}
		binary.BigEndian.PutUint64(record.ID[:], uint64(i+1))
		records[i] = record
	}
	img := metadata.Empty()
	img, _, err := metadata.NewReplayer(img).Replay(records, img.Offset()+1, 1)
	return acl.New(acl.Options{
		Image: func() *metadata.Image { return img }, Current: func(*metadata.Image) bool { return true }, AllowIfNoACLs: openWithoutACLs,
	}), err
}

// checkAccess finds out who loses access. If no ACL changes, its authorizers are nil, and allow everything.
func (p *planner) checkAccess(ctx context.Context) error {
	var a access
	if len(p.work.newACLs)+len(p.work.oldACLs) > 0 {
		isOpen, err := p.mayBeOpen(ctx)
		if err != nil {
			return err
		}
		before := slices.Concat(slices.Collect(maps.Values(p.aclsBefore))...)
		if a.before, err = authorizerOf(before, isOpen); err != nil {
			return err
		}
		if a.after, err = authorizerOf(append(without(before, p.work.oldACLs), p.work.newACLs...), isOpen); err != nil {
			return err
		}
		if !p.cluster.AsSuperUser {
			p.checkCaller(ctx, a, before)
		}
		p.noteOpened(a)
		p.withdraws = isOpen || len(p.work.oldACLs) > 0 || slices.ContainsFunc(p.work.newACLs, isDenial)
	}
	p.noteClients(ctx, a)
	return nil
}

func isDenial(a client.ACL) bool { return a.Permission == kmsg.ACLPermissionTypeDeny }

// A stranger is a user whom no ACL names.
var stranger = auth.Principal{Type: auth.UserType, Name: "\x00"}

// mayBeOpen reports whether allow.everyone.if.no.acl.found may be true. A broker lists that key where it is set, but hides its value.
func (p *planner) mayBeOpen(ctx context.Context) (bool, error) {
	brokers, err := p.brokerConfigs(ctx)
	isListed := err == nil && slices.ContainsFunc(brokers[0].entries, func(e kmsg.DescribeConfigsResponseResourceConfig) bool {
		return e.Name == "allow.everyone.if.no.acl.found"
	})
	if !isListed && !client.IsDenied(err) {
		return false, err
	}
	report, err := p.explain(ctx, "anybody", "TransactionalId:-any.id-")
	isKnown := err == nil && strings.Contains(report.Reason, "allow.everyone")
	return !isKnown || report.Allowed, nil
}

// explain asks Quire whether a user may describe a resource.
func (p *planner) explain(ctx context.Context, user, resource string) (report admin.ACLReport, _ error) {
	query := url.Values{"principal": {"User:" + user}, "operation": {"Describe"}, "resource": {resource}}
	return report, p.query(ctx, "/explain/acl", query, &report)
}

var errNotQuire = errors.New("only Quire tells that")

func (p *planner) query(ctx context.Context, path string, query url.Values, into any) error {
	if isQuire, err := p.isQuire(ctx); err != nil {
		return err
	} else if !isQuire {
		return errNotQuire
	}
	body, status, err := p.prober.QueryAdmin(ctx, path, query)
	if err != nil {
		return err
	}
	if status != http.StatusOK {
		return errors.New(strings.TrimSpace(string(body)))
	}
	return json.Unmarshal(body, into)
}

// isSuperUser is false if the cluster does not tell.
func (p *planner) isSuperUser(ctx context.Context, user string) bool {
	report, err := p.explain(ctx, user, "Cluster")
	return err == nil && report.Allowed && strings.Contains(report.Reason, "super.users")
}

// ownUser returns the name under which the caller logs in, or "" if that follows from a certificate, a token or a ticket.
func (p *planner) ownUser() string {
	props := p.admin.Properties
	login, err := auth.ParseJAAS(props["sasl.jaas.config"])
	mechanism := strings.ToUpper(props["sasl.mechanism"])
	switch {
	case !props.IdentifiesClient():
		return auth.Anonymous.Name
	case err != nil || metadata.IsTrue(login.Options["tokenauth"]) || (mechanism != "PLAIN" && manage.ScramHash(mechanism) == nil):
		return ""
	}
	return login.Options["username"]
}

// lockOut refuses a plan of files. A command names the one change that it makes, so it is only warned. keeps I6
func (p *planner) lockOut(of declared.Ref, format string, args ...any) {
	cause := fmt.Sprintf(format, args...)
	if c := p.changed[of.With("")]; p.want.Partial && c != nil {
		c.causef("You would be locked out: %s.", cause)
	} else {
		p.problemf(of, "you would be locked out: %s. Keep that in the file, or let another administrator apply it", cause)
	}
}

func (p *planner) refuseOwnLogin(of declared.Ref, user, action string) {
	if user == p.ownUser() && manage.ScramHash(p.admin.Properties["sasl.mechanism"]) != nil {
		p.lockOut(of, "%s %s, as whom you are logged in", action, user)
	}
}

// checkCaller refuses to take a right from the caller that the next plan needs. If the caller's name is not known, every principal
// that may administer the cluster counts. No broker tells the caller's address, so each host that an ACL names is tried.
func (p *planner) checkCaller(ctx context.Context, a access, before []client.ACL) {
	self := p.ownUser()
	suspects := map[string]bool{}
	hosts := map[netip.Addr]bool{{}: true}
	for _, one := range slices.Concat(before, p.work.newACLs) {
		if self == "" && one.Type == acl.Cluster {
			suspects[one.Principal] = true
		}
		if self == "" || one.Principal == "User:"+self || one.Principal == "User:*" {
			address, _, _ := strings.Cut(one.Host, "/")
			if host, err := netip.ParseAddr(address); err == nil {
				hosts[host] = true
			}
		}
	}
	if self != "" {
		suspects["User:"+self] = true
	}
	for _, principal := range sortedKeys(suspects) {
		kind, name, _ := strings.Cut(principal, ":")
		lost, isLost := p.firstLoss(a, auth.Principal{Type: kind, Name: name}, hosts)
		of := userRef(principal)
		if p.changed[of] == nil {
			of = p.Changes[slices.IndexFunc(p.Changes, func(c *Change) bool { return len(c.Rights) > 0 })].ref()
		}
		switch {
		case !isLost, kind == auth.UserType && p.isSuperUser(ctx, name):
		case self != "":
			p.lockOut(of, "%s, as whom you are logged in, loses %v", self, lost)
		default:
			p.lockOut(of, "%s loses %v, and your login does not show that you are somebody else", principal, lost)
		}
	}
}

// firstLoss finds none for a principal whose ACLs do not let it administer the cluster: as the caller, it must be a super user.
func (p *planner) firstLoss(a access, who auth.Principal, hosts map[netip.Addr]bool) (_ need, found bool) {
	for host := range hosts {
		if !a.had(who, host, administration) {
			continue
		}
		for _, n := range append([]need{administration}, p.needs...) {
			if a.loses(who, host, n) {
				return n, true
			}
		}
	}
	return need{}, false
}

// missesNoTopic is true only if the caller can be shown to see every topic, whatever its name.
func (p *planner) missesNoTopic(ctx context.Context) (bool, error) {
	if seesAll, err := p.seesAllTopics(ctx); !seesAll {
		return false, err
	}
	byPrincipal, err := p.acls(ctx)
	if client.IsDenied(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	all := slices.Concat(slices.Collect(maps.Values(byPrincipal))...)
	authorizer, err := authorizerOf(all, false)
	self := auth.Principal{Type: auth.UserType, Name: p.ownUser()}
	mayHide := slices.ContainsFunc(all, func(one client.ACL) bool {
		isAboutCaller := self.Name == "" || one.Principal == "User:"+self.Name || one.Principal == "User:*"
		isHidden := !access{before: authorizer}.had(self, netip.Addr{}, need{acl.Describe, acl.Topic, one.Name})
		isDeniedSomewhere := isAboutCaller && isDenial(one) && (one.Operation == acl.Describe || one.Operation == kmsg.ACLOperationAll)
		return one.Type == acl.Topic && (isHidden || isDeniedSomewhere)
	})
	return !mayHide || p.cluster.AsSuperUser || (self.Name != "" && p.isSuperUser(ctx, self.Name)), err
}

// noteOpened names the resources that lose their last ACL while allow.everyone.if.no.acl.found is true.
func (p *planner) noteOpened(a access) {
	isNoted := map[need]bool{}
	for _, old := range p.work.oldACLs {
		n := need{acl.Describe, old.Type, old.Name}
		if !isNoted[n] && !a.had(stranger, netip.Addr{}, n) && a.has(stranger, netip.Addr{}, n) {
			isNoted[n] = true
			p.changed[userRef(old.Principal)].causef("Everybody may then have access to %s, as to any resource without an ACL "+
				"if allow.everyone.if.no.acl.found is true.", declared.ResourceName(n.resource, n.name))
		}
	}
}
