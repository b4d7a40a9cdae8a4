package plan

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/wire/clients"
)

// noteClients names the clients that the brokers have seen lately, and that the plan would stop.
func (p *planner) noteClients(ctx context.Context, a access) {
	if !p.withdraws && len(p.work.oldTopics) == 0 && !slices.ContainsFunc(p.Changes, (*Change).endsLogin) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(countPatience, deadline.Left(ctx)/3))
	defer cancel()
	var report admin.ClientReport
	if err := p.query(ctx, "/clients", nil, &report); err != nil {
		p.notef("It is not known which running clients this affects: %v.", err)
		return
	}
	if report.Truncated || len(report.Missing) > 0 {
		p.notef("Not every broker has listed all its clients, so this may affect more.")
	}
	isSuperUser, transactionalIDs := map[string]bool{}, map[string]bool{}
	for _, changed := range slices.Concat(p.work.oldACLs, p.work.newACLs) {
		if changed.Type == acl.TransactionalID {
			transactionalIDs[changed.Name] = true
		}
	}
	for _, row := range report.Clients {
		if row.ID == probeClientID {
			continue
		}
		user := p.changed[userRef("User:"+row.User)]
		if user.endsLogin() {
			user.causef("%s will not be able to log in with its present password.", clientName(row))
		}
		for _, t := range row.Topics {
			if c := p.changed[topicRef(t.Name)]; c != nil && c.Action == Delete {
				c.causef("%s uses this topic.", clientName(row))
			}
		}
		lost := a.lostBy(row, transactionalIDs)
		if _, asked := isSuperUser[row.User]; len(lost) > 0 && !asked {
			isSuperUser[row.User] = p.isSuperUser(ctx, row.User)
		}
		switch text := fmt.Sprintf("%s will lose %s.", clientName(row), strings.Join(lost, ", ")); {
		case len(lost) == 0 || isSuperUser[row.User]:
		case user != nil:
			user.causef("%s", text)
		default:
			p.notef("%s", text)
		}
	}
	for _, c := range p.Changes {
		if strings.HasPrefix(c.Name, auth.GroupType+":") && slices.ContainsFunc(c.Rights, Right.withdraws) {
			c.causef("This may stop clients of the group's members, whom the brokers do not list.")
		}
	}
}

func (r Right) withdraws() bool { return (r.Action == Delete) == (r.Permission == "allow") }

// endsLogin reports whether a password is changed or deleted. c may be nil.
func (c *Change) endsLogin() bool {
	return c != nil && slices.ContainsFunc(c.Values, func(v Value) bool { return v.Key == "password" && v.Old != nil })
}

func clientName(row clients.Row) string {
	name := fmt.Sprintf("client %q of %s at %s", row.ID, row.User, row.Host)
	if row.Connections == 0 {
		return fmt.Sprintf("The %s, last seen %s ago,", name, units.FormatAge(row.IdleMs))
	}
	return "The running " + name
}

// lostBy lists what a client does now, and will be denied. No broker tells its transactional id, so a producer may have any.
func (a access) lostBy(row clients.Row, transactionalIDs map[string]bool) (lost []string) {
	var uses []need
	if slices.ContainsFunc(row.Topics, func(t clients.Topic) bool { return t.Writes }) {
		for _, id := range sortedKeys(transactionalIDs) {
			uses = append(uses, need{acl.Write, acl.TransactionalID, id})
		}
	}
	for _, t := range row.Topics {
		if t.Writes {
			uses = append(uses, need{acl.Write, acl.Topic, t.Name})
		}
		if t.Reads {
			uses = append(uses, need{acl.Read, acl.Topic, t.Name})
		}
	}
	for _, group := range row.Groups {
		uses = append(uses, need{acl.Read, acl.Group, group})
	}
	var host netip.Addr
	if parsed, err := netip.ParseAddr(row.Host); err == nil {
		host = parsed
	}
	for _, n := range uses {
		if a.loses(auth.Principal{Type: auth.UserType, Name: row.User}, host, n) {
			lost = append(lost, n.String())
		}
	}
	return lost
}
