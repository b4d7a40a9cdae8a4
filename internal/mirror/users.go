package mirror

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// credentials returns the version of each SCRAM credential, and the client's principal. Kafka and 0.8.0 leave both empty.
func (s *site) credentials(ctx context.Context) (versions map[transfer.Credential]string, login string, _ error) {
	versions = map[transfer.Credential]string{}
	if s.quire {
		resp, err := s.quick.AskPrivate(ctx, transfer.AnyAddress, private.BackupRequest{Op: private.BackupLogins})
		if err == nil {
			for _, u := range resp.Logins {
				versions[transfer.Credential{User: u.User, Mechanism: u.Mechanism}] = u.Version
			}
			return versions, resp.Principal, nil
		}
		if !errors.Is(err, kerr.InvalidRequest) {
			return nil, "", s.blame(err)
		}
	}
	listed, err := s.quick.Users(ctx)
	for c := range listed {
		versions[c] = ""
	}
	return versions, "", s.blame(err)
}

// users returns nil maps if the users are not copied, or the source does not list them.
func (l *link) users(ctx context.Context) (r rights[transfer.Credential], _ error) {
	r = rights[transfer.Credential]{kind: userKind, describe: func(c transfer.Credential) string { return "user " + c.User }}
	if len(l.Topics) > 0 {
		return r, nil
	}
	apis, err := l.source.quick.AnyBroker().APIs(ctx, "apiVersions")
	if _, served := apis[kmsg.DescribeUserSCRAMCredentials]; err != nil || !served {
		return r, l.source.blame(err)
	}
	source, _, err := l.source.credentials(ctx)
	if err != nil && !l.source.quire && !client.IsTransient(err) { // the list would only have served a warning
		return r, nil
	}
	if err != nil {
		return r, err
	}
	r.source = source
	r.target, _, err = l.target.credentials(ctx)
	return r, err
}

func (p *securityPass) copyUsers(ctx context.Context) error {
	r, v, m, err := reviewTwice(ctx, p, func() (rights[transfer.Credential], error) { return p.users(ctx) })
	if err != nil || r.source == nil {
		return err
	}
	lacksMandate := func(c transfer.Credential) bool { return !m.hasUser(c) }
	err = r.take(ctx, p.link, slices.DeleteFunc(v.withdrawn, lacksMandate), func(c transfer.Credential) error {
		return p.target.DeleteUser(ctx, c)
	})
	if err != nil {
		return err
	}
	missing, _, err := v.toAdd(ctx, p.link)
	if err == nil {
		err = p.setUsers(ctx, r, slices.Concat(slices.DeleteFunc(v.outdated, lacksMandate), missing))
	}
	return transfer.Worse(err, conclude(ctx, p, r))
}

// setUsers gives the target the keys that some users have at the source.
func (p *securityPass) setUsers(ctx context.Context, r rights[transfer.Credential], wanted []transfer.Credential) error {
	if len(wanted) == 0 {
		return nil
	}
	if !p.source.quire {
		var names []string
		for _, c := range wanted {
			names = append(names, c.User)
		}
		const text = "The source does not give out SCRAM credentials. Create these users in the target with quire user create: %s."
		p.warnings = append(p.warnings, naming(text, names)...)
		return nil
	}
	resp, err := p.source.quick.AskPrivate(ctx, transfer.AnyAddress, private.BackupRequest{Op: private.BackupUsers})
	if err != nil {
		return p.source.blame(err)
	}
	for _, u := range resp.Users {
		c := transfer.Credential{User: u.User, Mechanism: u.Mechanism}
		if !slices.Contains(wanted, c) {
			continue
		}
		add := func() error { return p.target.AddUsers(ctx, []private.ScramCredential{u}) }
		if err := r.give(ctx, p.link, map[transfer.Credential]string{c: u.Version()}, add); err != nil {
			return err
		}
	}
	return nil
}
