package webconsole

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/webconsole/rest"
)

const (
	sessionLifeMax     = 8 * time.Hour
	credentialBytesMax = 8 << 10
)

// passwordClient returns the client side of a mechanism, or nil if that takes no password.
func passwordClient(mechanism, user, password string) sasl.Mechanism {
	switch mechanism {
	case "PLAIN":
		return plain.Auth{User: user, Pass: password}.AsMechanism()
	case auth.ScramSHA256.Name:
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
	case auth.ScramSHA512.Name:
		return scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
	}
	return nil
}

// accepts runs a listener's own SASL exchange, so that the console has no password check of its own.
func accepts(ctx context.Context, m auth.Mechanism, user, password string) (auth.Exchange, bool) {
	client := passwordClient(m.Name(), user, password)
	if client == nil || len(user)+len(password) > credentialBytesMax || strings.ContainsRune(user+password, 0) {
		return nil, false
	}
	server := m.Begin()
	session, token, err := client.Authenticate(ctx, "")
	for err == nil {
		var done bool
		if token, done, err = server.Step(token); done || err != nil {
			return server, err == nil && server.Result().Principal == auth.User(user)
		}
		_, token, err = session.Challenge(token)
	}
	return nil, false
}

// login checks a password, and returns the session that it would begin.
func (s *Server) login(r *http.Request, listeners []Listener, user, password string) (session, error) {
	var delay time.Duration
	var mechanisms []string
	for _, l := range listeners {
		if !l.takesPassword() {
			continue
		}
		delay = max(delay, l.Login.FailedDelay)
		for _, m := range l.Login.Mechanisms {
			if passwordClient(m.Name(), "", "") != nil && !slices.Contains(mechanisms, m.Name()) {
				mechanisms = append(mechanisms, m.Name())
			}
			if exchange, ok := accepts(r.Context(), m, user, password); ok {
				s.options.Audit.Login(config.ConsoleListener, remoteAddress(r), m.Name(), user, nil)
				life := l.Login.SessionMax[m.Name()]
				if life <= 0 {
					life = sessionLifeMax
				}
				return session{user: user, listener: l.Name, exchange: exchange, expires: time.Now().Add(min(life, sessionLifeMax))}, nil
			}
		}
	}
	err := rest.Errorf(http.StatusUnauthorized, "wrong user or password, or the user has no credential for %s", strings.Join(mechanisms, " or "))
	s.options.Audit.Login(config.ConsoleListener, remoteAddress(r), "", user, err)
	select { // not ended by the client, so that guesses use up connections
	case <-time.After(delay):
	case <-s.running.Done():
	}
	return session{}, err
}
