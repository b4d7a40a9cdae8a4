package httpserver

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/security/audit"
	"github.com/quire-log/quire/internal/security/auth"
)

const (
	sessionLifeMax = 8 * time.Hour
	// CredentialBytesMax bounds a user and a password together.
	CredentialBytesMax = 8 << 10
)

// Logins checks passwords, and keeps the sessions of those that were right. It is safe for concurrent use.
type Logins struct {
	listener string // its name in the audit log
	audit    *audit.Log
	salt     string
	sessions sessions
}

// NewLogins returns Logins without sessions. listener names the server in the audit log.
func NewLogins(listener string, audit *audit.Log) *Logins {
	return &Logins{listener: listener, audit: audit, salt: rand.Text()}
}

// Begin checks a password, and returns the token of a new session.
func (l *Logins) Begin(r *http.Request, listeners []Listener, user, password string) (token string, _ error) {
	login, err := l.login(r, listeners, user, password)
	if err != nil {
		return "", err
	}
	token = rand.Text()
	l.sessions.begin(token, login)
	return token, nil
}

// Principal returns the zero value for the token of no valid session.
func (l *Logins) Principal(token string, listeners []Listener) auth.Principal {
	if user := l.sessions.user(token, listeners); user != "" {
		return auth.User(user)
	}
	return auth.Principal{}
}

// End ends a session, if there is one.
func (l *Logins) End(token string) { l.sessions.end(token) }

// checkOnce is for clients that send their password with each of many requests. A SCRAM exchange takes milliseconds, so a right
// password begins a session, and is the token of that session.
func (l *Logins) checkOnce(r *http.Request, listeners []Listener, user, password string) error {
	token := l.salt + strconv.Quote(user) + password
	if l.sessions.user(token, listeners) != "" {
		return nil
	}
	login, err := l.login(r, listeners, user, password)
	if err == nil {
		l.sessions.begin(token, login)
	}
	return err
}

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

// accepts runs a listener's own SASL exchange, so that this package has no password check of its own.
func accepts(ctx context.Context, m auth.Mechanism, user, password string) (auth.Exchange, bool) {
	client := passwordClient(m.Name(), user, password)
	if client == nil || len(user)+len(password) > CredentialBytesMax || strings.ContainsRune(user+password, 0) {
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
func (l *Logins) login(r *http.Request, listeners []Listener, user, password string) (session, error) {
	var delay time.Duration
	var mechanisms []string
	for _, kafka := range listeners {
		if !kafka.takesPassword() {
			continue
		}
		delay = max(delay, kafka.Login.FailedDelay)
		for _, m := range kafka.Login.Mechanisms {
			if passwordClient(m.Name(), "", "") != nil && !slices.Contains(mechanisms, m.Name()) {
				mechanisms = append(mechanisms, m.Name())
			}
			if exchange, ok := accepts(r.Context(), m, user, password); ok {
				l.record(r, m.Name(), user, nil)
				life := kafka.Login.SessionMax[m.Name()]
				if life <= 0 {
					life = sessionLifeMax
				}
				expires := time.Now().Add(min(life, sessionLifeMax))
				return session{user: user, listener: kafka.Name, exchange: exchange, expires: expires}, nil
			}
		}
	}
	err := fmt.Errorf("wrong user or password, or the user has no credential for %s", strings.Join(mechanisms, " or "))
	if len(mechanisms) == 0 {
		err = errors.New("no Kafka listener takes a password: send " + Ways(listeners))
	}
	l.record(r, "", user, err)
	timing.Sleep(serverContext(r), delay) // not ended by the client, so that guesses use up connections
	return session{}, err
}

func (l *Logins) record(r *http.Request, mechanism, user string, failure error) {
	l.audit.Login(audit.Attempt{Listener: l.listener, Host: RemoteAddress(r), Mechanism: mechanism, User: user}, failure)
}
