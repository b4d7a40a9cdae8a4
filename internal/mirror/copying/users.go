package copying

import (
	"context"
	"slices"

	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

func (p *securityPass) copyUsers(ctx context.Context) error {
	r, v, m, err := reviewTwice(ctx, p, func() (mirror.Rights[transfer.Credential], error) { return p.Users(ctx) })
	if err != nil || r.Source == nil {
		return err
	}
	lacksMandate := func(c transfer.Credential) bool { return !m.hasUser(c) }
	err = r.Take(ctx, p.Link, slices.DeleteFunc(v.Withdrawn, lacksMandate), func(c transfer.Credential) error {
		return p.Target.DeleteUser(ctx, c)
	})
	if err != nil {
		return err
	}
	missing, _, err := toAdd(ctx, v, p.Link)
	if err == nil {
		err = p.setUsers(ctx, r, slices.Concat(slices.DeleteFunc(v.Outdated, lacksMandate), missing))
	}
	return transfer.Worse(err, conclude(ctx, p, r))
}

// setUsers gives the target the keys that some users have at the source.
func (p *securityPass) setUsers(ctx context.Context, r mirror.Rights[transfer.Credential], wanted []transfer.Credential) error {
	if len(wanted) == 0 {
		return nil
	}
	if !p.Source.Quire {
		var names []string
		for _, c := range wanted {
			names = append(names, c.User)
		}
		const text = "The source does not give out SCRAM credentials. Create these users in the target with quire user create: %s."
		p.warnings = append(p.warnings, mirror.Naming(text, names)...)
		return nil
	}
	resp, err := p.Source.Quick.AskPrivate(ctx, transfer.AnyAddress, private.BackupRequest{Op: private.BackupUsers})
	if err != nil {
		return p.Source.Blame(err)
	}
	for _, u := range resp.Users {
		c := transfer.Credential{User: u.User, Mechanism: u.Mechanism}
		if !slices.Contains(wanted, c) {
			continue
		}
		add := func() error { return p.Target.AddUsers(ctx, []private.ScramCredential{u}) }
		if err := r.Give(ctx, p.Link, map[transfer.Credential]string{c: u.Version()}, add); err != nil {
			return err
		}
	}
	return nil
}
