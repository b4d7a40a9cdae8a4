package httpserver

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/security/auth/oauth"
	"github.com/quire-log/quire/internal/testing/must"
)

const nobody = "[]"

// inSession runs a test in a bubble, after a login of ann, whose tokens last an hour and have the group ops.
func inSession(t *testing.T, prepare func(*testProvider), test func(p *testProvider, c *testConsole, token string)) {
	p := startProvider(t)
	p.change(func() {
		p.id = object{"groups": []string{"ops"}}
		if prepare != nil {
			prepare(p)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		c := p.console(t, oauth.OpenIDOptions{AllowedGroups: []string{"ops", "staff"}}, "groups")
		test(p, c, must.Get(c.signIn()))
	})
}

func TestASessionOutlastsItsTokensUntilItsLifeEnds(t *testing.T) {
	inSession(t, nil, func(_ *testProvider, c *testConsole, token string) {
		for range 3 {
			c.expect(2*time.Hour, token, "ann[ops]")
		}
		c.expect(2*time.Hour, token, nobody)
	})
}

func TestWithoutARefreshTokenASessionEndsWithItsToken(t *testing.T) {
	noRefreshToken := func(p *testProvider) { p.response = object{"refresh_token": ""} }
	inSession(t, noRefreshToken, func(_ *testProvider, c *testConsole, token string) {
		c.expect(time.Hour-time.Second, token, "ann[ops]")
		c.expect(time.Second, token, nobody)
		if !strings.Contains(c.logged.String(), "no refresh token") {
			c.t.Errorf("the log has %q", &c.logged)
		}
	})
}

func TestWithoutARefreshTokenUserInfoTellsOfChanges(t *testing.T) {
	inSession(t, func(p *testProvider) {
		p.response, p.id, p.info["groups"] = object{"refresh_token": ""}, nil, "ops"
	}, func(p *testProvider, c *testConsole, token string) {
		p.change(func() { p.info["groups"] = "staff" })
		c.expect(renewAfterMax, token, "ann[staff]")
		c.expect(time.Hour, token, nobody)
	})
}

// keeps I3
func TestARenewalAppliesWhatTheProviderSays(t *testing.T) {
	noIDToken := object{"id_token": "", "expires_in": 3600}
	for name, row := range map[string]struct {
		change      func(*testProvider)
		soon, later string // within minutes, and after the first token has expired
	}{
		"another group":    {func(p *testProvider) { p.id["groups"] = "staff" }, "ann[staff]", "ann[staff]"},
		"no allowed group": {func(p *testProvider) { p.id["groups"] = "other" }, nobody, nobody},
		"a removed user":   {func(p *testProvider) { p.refusal = "invalid_grant" }, nobody, nobody},
		"another refusal":  {func(p *testProvider) { p.refusal = "invalid_request" }, nobody, nobody},
		"another subject":  {func(p *testProvider) { p.id["sub"] = "8" }, nobody, nobody},
		"another name":     {func(p *testProvider) { p.id["email"] = "admin" }, nobody, nobody},
		"another audience": {func(p *testProvider) { p.id["aud"] = "other" }, nobody, nobody},
		"a changed secret": {func(p *testProvider) { p.refusal = "invalid_client" }, "ann[ops]", nobody},
		"only UserInfo":    {func(p *testProvider) { p.response, p.info["groups"] = noIDToken, "staff" }, "ann[staff]", "ann[staff]"},
		"no name":          {func(p *testProvider) { p.id["email"] = nil }, "ann[ops]", "ann[ops]"},
		"only the subject": {func(p *testProvider) { p.id = object{"email": nil} }, "ann[ops]", nobody},
		"unknown groups":   {func(p *testProvider) { p.response = noIDToken }, "ann[ops]", nobody},
	} {
		t.Run(name, func(t *testing.T) {
			inSession(t, nil, func(p *testProvider, c *testConsole, token string) {
				p.change(func() { row.change(p) })
				c.expect(renewAfterMax, token, row.soon)
				c.expect(time.Hour, token, row.later)
			})
		})
	}
}

// The login has the user's name, but only the claim sub must be repeated.
func TestARenewalWithoutTheClaimLeavesGroupsEmptyOnlyIfTheyWere(t *testing.T) {
	for _, row := range []struct {
		first, renewed object
		before, after  string
	}{
		{object{"name": "Ann", "groups": "interns"}, nil, "ann[interns]", "ann[?]"},
		{object{"groups": "interns"}, nil, "ann[interns]", "ann[?]"},
		{object{"groups": "interns"}, object{"groups": []string{}}, "ann[interns]", "ann[]"},
		{object{"name": "Ann"}, object{"name": "Ann"}, "ann[]", "ann[]"},
		{object{"name": "Ann"}, nil, "ann[]", "ann[?]"},
	} {
		p := startProvider(t)
		p.change(func() { p.id, p.response = row.first, object{"scope": "openid"} })
		synctest.Test(t, func(t *testing.T) {
			c := p.console(t, oauth.OpenIDOptions{AllowedGroups: []string{"*"}}, "groups")
			token := must.Get(c.signIn())
			c.expect(0, token, row.before)
			p.change(func() { p.id = row.renewed })
			c.expect(renewAfterMax, token, row.after)
		})
	}
}

// The provider takes each refresh token once.
func TestASessionSurvivesConcurrentRequestsAndAnOutage(t *testing.T) {
	inSession(t, nil, func(p *testProvider, c *testConsole, token string) {
		var requests sync.WaitGroup
		for range 8 {
			requests.Go(func() { c.expect(2*time.Hour, token, "ann[ops]") })
		}
		requests.Wait()
		p.change(func() { p.id, p.info = nil, nil }) // the refresh succeeds, and then UserInfo fails
		c.expect(renewAfterMax, token, "ann[ops]")
		c.expect(time.Hour, token, nobody)
		p.change(func() { p.info = object{"sub": "7", "groups": "staff"} })
		c.expect(renewRetryPause, token, "ann[staff]")
	})
}

func TestARenewalThatHangsDelaysAValidSessionOnce(t *testing.T) {
	inSession(t, nil, func(_ *testProvider, c *testConsole, token string) {
		state := c.sessions.find(token, nil).signOn
		state.due, state.renewed = time.Now(), make(chan struct{}) // a request that really hung would stop the bubble's clock
		began := time.Now()
		for range 3 {
			c.expect(0, token, "ann[ops]")
		}
		if waited := time.Since(began); waited != renewWaitMax {
			c.t.Errorf("the requests waited %v", waited)
		}
		began = time.Now()
		c.expect(time.Hour, token, nobody)
		if waited := time.Since(began) - time.Hour; waited != renewWaitMax {
			c.t.Errorf("after the token's expiry, a request waited %v", waited)
		}
	})
}

func TestWhatALoginMakesOfClaims(t *testing.T) {
	noEmail := object{"email": nil}
	for _, row := range []struct {
		id, info, access, response object
		want                       string
	}{
		{id: object{"groups": "a"}, info: object{"groups": "b", "email": "bob"}, want: "sso/ann[a]"},
		{id: noEmail, info: object{"groups": "b", "email": "bob"}, want: "sso/bob[b]"},
		{access: object{"groups": "c"}, want: "sso/ann[c]"},
		{access: object{"groups": "c", "sub": "8"}, want: "sso/ann[?]"},
		{response: object{"scope": "openid profile"}, want: "sso/ann[]"},
		{response: object{"scope": "openid"}, want: "has not granted the scope profile"},
		{info: object{"sub": "8", "groups": "b"}, want: "not about the subject"},
		{id: object{"iss": "other"}, want: "console.oidc.issuer.url"},
		{id: object{"aud": []string{}}, want: "console.oidc.client.id"},
		{id: object{"aud": []string{"quire", "other"}, "azp": "other"}, want: "issued to the client"},
		{id: object{"nonce": nil}, want: "nonce"},
		{id: object{"exp": 1}, want: "expired"},
		{id: noEmail, want: "no email claim"},
		{id: object{"email_verified": false}, want: "not verified"},
		{id: noEmail, info: object{"email": "bob", "email_verified": "false"}, want: "not verified"},
	} {
		p := startProvider(t)
		p.change(func() { p.id, p.info, p.access, p.response = row.id, with(p.info, row.info), row.access, row.response })
		c := p.console(t, oauth.OpenIDOptions{UserPrefix: "sso/", Scopes: []string{"profile"}}, "groups")
		token, err := c.signIn()
		if got := fmt.Sprint(c.who(token), err); !strings.Contains(got, row.want) {
			t.Errorf("%+v: got %s", row, got)
		}
	}
}

func TestARefusedSecretIsLoggedOnce(t *testing.T) {
	for refusal, want := range map[string]int{"invalid_client": 1, "invalid_grant": 0} {
		p := startProvider(t)
		p.change(func() { p.refusal = refusal })
		synctest.Test(t, func(t *testing.T) {
			c := p.console(t, oauth.OpenIDOptions{ClientSecret: "s3cret"}, "")
			for range 2 {
				if _, err := c.signIn(); err == nil {
					t.Error("the login succeeded")
				}
			}
			if log := c.logged.String(); strings.Count(log, "nobody can use") != want || strings.Contains(log, "s3cret") {
				t.Errorf("%s: the log has %q", refusal, log)
			}
		})
	}
}

func TestSingleSignOnRefusesWrongSettings(t *testing.T) {
	for want, o := range map[string]oauth.OpenIDOptions{
		"needs console.oidc.client.id":  {Issuer: "https://login.example"},
		"expected https":                {Issuer: "http://login.example", ClientID: "quire"},
		"needs sasl.oauthbearer.groups": {Issuer: "https://login.example", ClientID: "quire", AllowedGroups: []string{"a"}},
		"expected a URL":                {Issuer: "login.example", ClientID: "quire"},
		"absent.pem":                    {Issuer: "https://login.example", ClientID: "quire", Truststore: "absent.pem"},
	} {
		if _, err := oauth.NewOpenID(o, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", o, err, want)
		}
	}
}
