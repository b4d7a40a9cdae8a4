package plan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/security/auth"
)

const (
	// probeClientID names the logins that test a password, in the audit log and in the table of clients.
	probeClientID = "quire-password-check"
	// concurrentMax bounds the logins, and the requests to a registry, that run at once.
	concurrentMax = 8
)

// A password is one that is declared.
type password struct {
	text string // "" if its source has none
	// tested has the mechanisms with which a login was tried.
	tested  []string
	isWrong bool
}

// checkPasswords reads the declared passwords, by user, and tests those of the users that exist.
func (p *planner) checkPasswords(ctx context.Context, credentials map[string]manage.Credentials) (map[string]*password, error) {
	all := map[string]*password{}
	logins, ctx := errgroup.WithContext(ctx)
	logins.SetLimit(concurrentMax)
	for _, principal := range sortedKeys(p.want.Users) {
		source, name := p.want.Users[principal].Password, scramName(principal)
		if source == nil {
			continue
		}
		text, err := source.Read()
		if err != nil {
			p.problem(userRef(principal).With("password"), err)
		}
		if source.IsBlank() && len(credentials[name]) > 0 {
			blank := fmt.Errorf("%s is empty: give it the password, or remove it to keep the present one", source.Source())
			p.unready = append(p.unready, p.want.Problem(userRef(principal).With("password"), blank))
		}
		w := &password{text: text, isWrong: source.IsNew}
		if all[name] = w; text != "" && !p.onlyCompares {
			logins.Go(func() error { return p.test(ctx, name, w, sortedKeys(credentials[name])) })
		}
	}
	if err := logins.Wait(); err != nil {
		return nil, err
	}
	var unread, untested []string
	for _, name := range sortedKeys(all) {
		switch w := all[name]; {
		case len(credentials[name]) == 0, w.isWrong:
		case w.text == "":
			unread = append(unread, name)
		case len(w.tested) == 0:
			untested = append(untested, name)
		}
	}
	if len(unread) > 0 {
		p.notef("These users keep their passwords, because their variables or files have none: %s.", units.Some(unread))
	}
	if len(untested) > 0 {
		p.notef("These users keep their passwords, because this listener has no SCRAM to test them with: %s. "+
			"quire user password sets one.", units.Some(untested))
	}
	return all, nil
}

func (p *planner) test(ctx context.Context, user string, w *password, mechanisms []string) error {
	for _, mechanism := range mechanisms {
		switch err := p.logIn(ctx, scram.Auth{User: user, Pass: w.text}, mechanism); {
		case errors.Is(err, kerr.UnsupportedSaslMechanism):
		case err == nil, errors.Is(err, kerr.SaslAuthenticationFailed):
			w.tested, w.isWrong = append(w.tested, mechanism), w.isWrong || err != nil
			deadline.Renew(ctx)
		default:
			return fmt.Errorf("testing the password of %s: %w", user, err)
		}
	}
	return nil
}

// logIn uses the caller's listener, and the first server that it reaches.
func (p *planner) logIn(ctx context.Context, login scram.Auth, mechanism string) error {
	dialer, servers, err := p.admin.Properties.PeerDialer()
	if err != nil {
		return err
	}
	if dialer.SASL == nil {
		return kerr.UnsupportedSaslMechanism
	}
	dialer.Dial, dialer.ClientID, dialer.SASL = p.admin.Dial, probeClientID, login.AsSha256Mechanism()
	if mechanism == auth.ScramSHA512.Name {
		dialer.SASL = login.AsSha512Mechanism()
	}
	for _, address := range servers {
		conn, failure := dialer.Connect(ctx, address)
		if failure == nil {
			conn.Close()
			return nil
		}
		if err = failure; errors.As(err, new(*kerr.Error)) {
			break
		}
	}
	return err
}

// A credential is one mechanism of a user.
type credential struct {
	user, mechanism string
	iterations      int32
	password        string
}

// compareCredentials sets the credentials that cannot be tested first. So if it is interrupted, the next test fails too. keeps I5
func (p *planner) compareCredentials(action Action, principal string, have manage.Credentials, w *password) {
	ref, want, name := userRef(principal), p.want.Users[principal], scramName(principal)
	if want.Absent && len(have) > 0 {
		c := p.change(action, ref)
		if c.Values = []Value{{Key: "password", Old: new(hidden)}}; p.want.Partial {
			c.causef("Its ACLs stay until quire acl remove --all removes them.")
		}
		p.refuseOwnLogin(ref, name, "this deletes")
		for round, mechanism := range sortedKeys(have) {
			p.work.oldCredentials[round] = append(p.work.oldCredentials[round], credential{user: name, mechanism: mechanism})
		}
	}
	if w == nil || (w.text == "" && !w.isWrong && len(have) > 0) {
		return
	}
	wanted, err := manage.NewUser(name, want.Mechanism)
	if err != nil {
		p.problem(ref, err)
	}
	if want.Password.IsNew && len(have) > 0 { // a command keeps the user's mechanisms
		clear(wanted)
	}
	for mechanism, iterations := range have {
		if delete(wanted, mechanism); w.isWrong {
			wanted[mechanism] = iterations
		}
	}
	if len(wanted) == 0 {
		return
	}
	c, mechanisms := p.change(action, ref), sortedKeys(wanted)
	switch {
	case w.isWrong && len(have) > 0:
		c.Values = append(c.Values, Value{Key: "password", Old: new(hidden), New: new("another")})
		p.refuseOwnLogin(ref.With("password"), name, "this changes the password of")
	case len(have) > 0:
		old := strings.Join(sortedKeys(have), ",")
		c.Values = append(c.Values, Value{Key: "mechanisms", Old: &old, New: new(old + "," + strings.Join(mechanisms, ","))})
	default:
		c.Values = append(c.Values, Value{Key: "password", New: new(hidden)})
	}
	if w.text == "" && !w.isWrong {
		missing := fmt.Errorf("it is new, and %s has no password", want.Password.Source())
		p.unready = append(p.unready, p.want.Problem(ref.With("password"), missing))
		c.causef("To create it, %s must have its password.", want.Password.Source())
	}
	if slices.Contains(w.tested, mechanisms[0]) {
		slices.Reverse(mechanisms)
	}
	for round, mechanism := range mechanisms {
		p.work.newCredentials[round] = append(p.work.newCredentials[round], credential{name, mechanism, wanted[mechanism], w.text})
	}
}
