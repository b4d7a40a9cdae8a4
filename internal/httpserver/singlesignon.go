package httpserver

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/security/audit"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/auth/oauth"
)

const (
	// renewAfterMax bounds how long a user keeps the rights that the provider has taken away, however long its tokens last.
	renewAfterMax = 2 * time.Minute
	// renewRetryPause is the time between renewals while the provider fails.
	renewRetryPause = 5 * time.Second
	// renewWaitMax is how long a request waits for a renewal. Another node that asks for the session waits a little longer.
	renewWaitMax = 4 * time.Second
	// warningPause limits the warnings of one kind, because anybody can begin a login.
	warningPause = time.Minute

	signOnMechanism = "OIDC"
)

// SingleSignOn keeps the sessions that began on this node by OpenID Connect, and the provider's tokens for them.
// A request renews its session when that is due, so a session that nobody uses costs the provider nothing.
type SingleSignOn struct {
	Provider *oauth.OpenID
	listener string // its name in the audit log
	audit    *audit.Log
	log      *slog.Logger
	sessions sessions

	running  context.Context
	stop     context.CancelFunc
	renewals sync.WaitGroup

	mu     lock.Mutex // guards warned and every signOn; nothing waits under it
	warned map[string]time.Time
}

// A signOn is the part of a session that a renewal changes.
type signOn struct {
	login  oauth.Login // zero once the provider has ended it
	host   netip.Addr
	due    time.Time // when the next renewal may begin, or when the running one began
	failed bool      // the last renewal had no result
	// renewed is closed when the running renewal ends, and nil if none runs. A provider may revoke a refresh token that is used twice.
	renewed chan struct{}
}

// NewSingleSignOn returns a SingleSignOn without sessions. listener names the server in the audit log.
func NewSingleSignOn(provider *oauth.OpenID, listener string, audit *audit.Log, log *slog.Logger) *SingleSignOn {
	running, stop := context.WithCancel(context.Background())
	return &SingleSignOn{
		Provider: provider, listener: listener, audit: audit, log: log, running: running, stop: stop, warned: map[string]time.Time{},
	}
}

// Close returns when no renewal runs.
func (s *SingleSignOn) Close() {
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	s.renewals.Wait()
}

// Begin is that of the provider.
func (s *SingleSignOn) Begin(r *http.Request, redirectURL string, a oauth.Attempt) (page string, _ error) {
	page, err := s.Provider.Begin(r.Context(), redirectURL, a)
	s.report(r.Context(), err)
	return page, err
}

// Finish is that of the provider. It returns the token of a new session.
func (s *SingleSignOn) Finish(r *http.Request, redirectURL string, a oauth.Attempt, query url.Values) (token string, _ error) {
	login, err := s.Provider.Finish(r.Context(), redirectURL, a, query)
	s.audit.Login(audit.Attempt{Listener: s.listener, Host: RemoteAddress(r), Mechanism: signOnMechanism, User: login.Principal.Name}, err)
	if err != nil {
		s.report(r.Context(), err)
		return "", err
	}
	life := sessionLifeMax
	if !login.HasRefreshToken() {
		life = min(life, time.Until(login.Expires))
		s.warn("the identity provider gave no refresh token, so a session of single sign-on ends with its ID token: " +
			"let the client use refresh tokens there, and add offline_access to console.oidc.scopes")
	}
	token = rand.Text()
	state := &signOn{login: login, host: RemoteAddress(r), due: nextRenewal(login)}
	s.sessions.begin(token, session{user: login.Principal.Name, expires: time.Now().Add(life), signOn: state})
	return token, nil
}

// nextRenewal leaves a third of a short token's life for a provider that fails.
func nextRenewal(l oauth.Login) time.Time {
	return time.Now().Add(min(time.Until(l.Expires)/3*2, renewAfterMax))
}

// Principal returns the zero value for the token of no valid session. While the provider fails, a session lasts as long as its last
// token, and becomes valid again when a renewal succeeds. keeps I3
func (s *SingleSignOn) Principal(ctx context.Context, token string) auth.Principal {
	state := s.sessions.find(token, nil).signOn
	if state == nil {
		return auth.Principal{}
	}
	if renewed, wait := s.renewIfDue(token, state); wait > 0 {
		select {
		case <-renewed:
		case <-time.After(wait):
		case <-ctx.Done():
			return auth.Principal{}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !time.Now().Before(state.login.Expires) {
		return auth.Principal{}
	}
	return state.login.Principal
}

// renewIfDue returns what a request must wait for, and for how long. A provider that hangs delays a valid session only once.
// The renewal does not end with the request, because the provider may already have replaced the refresh token.
func (s *SingleSignOn) renewIfDue(token string, state *signOn) (renewed <-chan struct{}, wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, old := time.Now(), state.login
	if state.renewed == nil && !now.Before(state.due) && old.Renewable() && s.running.Err() == nil {
		state.due, state.renewed = now, make(chan struct{})
		s.renewals.Go(func() { s.renew(token, state, old) })
	}
	switch {
	case state.renewed == nil:
		return nil, 0
	case !now.Before(old.Expires):
		return state.renewed, renewWaitMax
	case state.failed:
		return nil, 0
	}
	return state.renewed, renewWaitMax - now.Sub(state.due)
}

func (s *SingleSignOn) renew(token string, state *signOn, old oauth.Login) {
	login, err := s.Provider.Renew(s.running, old)
	s.report(s.running, err)
	due := nextRenewal(login)
	if errors.Is(err, oauth.ErrRevoked) {
		s.audit.Login(audit.Attempt{Listener: s.listener, Host: state.host, Mechanism: signOnMechanism, User: old.Principal.Name}, err)
		s.sessions.end(token)
		login = oauth.Login{}
	} else if err != nil {
		due = time.Now().Add(renewRetryPause)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	close(state.renewed)
	state.login, state.due, state.failed, state.renewed = login, due, err != nil, nil
}

// End ends a session, if there is one.
func (s *SingleSignOn) End(token string) { s.sessions.end(token) }

// report logs the errors that only the operator can correct.
func (s *SingleSignOn) report(ctx context.Context, err error) {
	switch {
	case ctx.Err() != nil:
	case errors.Is(err, oauth.ErrClientRefused):
		s.warn("nobody can use single sign-on: correct console.oidc.client.id or console.oidc.client.secret", "error", err)
	case errors.Is(err, oauth.ErrProvider):
		s.warn("single sign-on failed", "error", err)
	}
}

func (s *SingleSignOn) warn(message string, args ...any) {
	s.mu.Lock()
	due := time.Since(s.warned[message]) >= warningPause
	if due {
		s.warned[message] = time.Now()
	}
	s.mu.Unlock()
	if due {
		s.log.Warn(message, args...)
	}
}
