package wire

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/security/auth"
)

// A Login holds the SASL settings of a listener.
type Login struct {
	Mechanisms []auth.Mechanism
	// TokenBytesMax bounds each frame before authentication (sasl.server.max.receive.size).
	TokenBytesMax int32
	// FailedDelay delays the response to a failed authentication (connection.failed.authentication.delay.ms).
	FailedDelay time.Duration
	// SessionMax is the session lifetime by mechanism (connections.max.reauth.ms). Zero means unlimited.
	SessionMax map[string]time.Duration
}

// A session is the SASL state of a connection. Only the connection's goroutine uses it, apart from the atomic fields.
//
//	connected --SaslHandshake--> exchanging --last token--> authenticated --SaslHandshake (re-authentication)--> exchanging
type session struct {
	login    *Login
	exchange auth.Exchange // nil unless an exchange is in progress
	raw      bool          // tokens arrive as bare frames, not in SaslAuthenticate

	mechanism string
	user      string // empty before authentication
	password  auth.PasswordID
	clientID  string // of the last handshake
	began     time.Time
	renewed   time.Time // when the last re-authentication began
	refusal   error     // ends the exchange at the next token
	ends      time.Time // when the session expires; zero if it never does

	proof     atomic.Pointer[auth.Withdrawable] // the last exchange that succeeded; nil if its mechanism withdraws no login
	withdrawn atomic.Bool                       // CloseWithdrawn has closed the connection
}

// reauthIntervalMin is the shortest time between two re-authentications, which are expensive. Kafka has the same limit.
const reauthIntervalMin = time.Second

// claimedMax bounds what is reported of a name that an unauthenticated client sent.
const claimedMax = 256

// ErrNoLogin is ILLEGAL_SASL_STATE: the listener does not use SASL, or the session cannot be renewed now.
var ErrNoLogin = errors.New("no SASL authentication is expected on this connection")

var errWithdrawn = errors.New("the user or the token of the login no longer exists")

// An UnknownMechanismError means that the listener does not offer the requested SASL mechanism.
type UnknownMechanismError struct{ Offered []string }

func (e *UnknownMechanismError) Error() string {
	return fmt.Sprintf("unsupported SASL mechanism: the enabled ones are %v", e.Offered)
}

// admit returns an error if the session's state does not allow a request. keeps I7
func (s *session) admit(key int16, now time.Time) error {
	switch handshake, token := key == kmsg.SASLHandshake.Int16(), key == kmsg.SASLAuthenticate.Int16(); {
	case s.withdrawn.Load(): // the request was buffered. keeps I13
		return errWithdrawn
	case s.exchange != nil:
		if !token && key != apiVersionsKey {
			return fmt.Errorf("%s during SASL authentication", kmsg.NameForKey(key))
		}
	case s.user == "":
		if !handshake && key != apiVersionsKey {
			return fmt.Errorf("%s before SASL authentication", kmsg.NameForKey(key))
		}
	case !s.ends.IsZero() && !now.Before(s.ends) && !handshake:
		return fmt.Errorf("%s after the SASL session expired", kmsg.NameForKey(key))
	}
	return nil
}

// frameMax bounds the next frame.
func (c *Conn) frameMax() int32 {
	if s := c.session; s != nil && s.user == "" {
		return min(s.login.TokenBytesMax, c.server.limits.RequestBytesMax)
	}
	return c.server.limits.RequestBytesMax
}

// User returns the SASL user name, or "" if there is none yet. Call it on the connection's goroutine.
func (c *Conn) User() string {
	if c == nil || c.session == nil {
		return ""
	}
	return c.session.user
}

// Identity returns the client's principal, or auth.Anonymous. Call it on the connection's goroutine.
func (c *Conn) Identity() auth.Principal {
	if c == nil {
		return auth.Anonymous
	}
	return c.principal
}

// LoginClientID returns the client id of the SASL handshake, or "". Call it on the connection's goroutine.
func (c *Conn) LoginClientID() string {
	if c.session == nil {
		return ""
	}
	return c.session.clientID
}

// Password identifies the password with which the client has logged in. Call it on the connection's goroutine.
func (c *Conn) Password() auth.PasswordID {
	if c.session == nil {
		return 0
	}
	return c.session.password
}

// LoginWithdrawn reports whether the user or the token with which the client has logged in no longer exists.
func (c *Conn) LoginWithdrawn() bool {
	if c == nil || c.session == nil {
		return false
	}
	proof := c.session.proof.Load()
	return proof != nil && (*proof).Withdrawn()
}

func (c *Conn) reportLogin(mechanism, user string, err error) {
	if report := c.server.limits.OnLogin; report != nil {
		report(c, mechanism, user, err)
	}
}

// BeginLogin starts a SASL exchange for SaslHandshake, and returns the listener's mechanisms. With raw, the tokens
// follow as bare frames. The error is ErrNoLogin or an *UnknownMechanismError.
func (c *Conn) BeginLogin(mechanism string, raw bool) (offered []string, err error) {
	if c == nil || c.session == nil {
		return nil, ErrNoLogin
	}
	s, now := c.session, time.Now()
	if id := c.request.ClientID; id != nil {
		s.clientID = strings.Clone((*id)[:min(len(*id), claimedMax)])
	}
	var chosen auth.Mechanism
	for _, m := range s.login.Mechanisms {
		offered = append(offered, m.Name())
		if m.Name() == mechanism {
			chosen = m
		}
	}
	if s.user != "" && (raw || s.ends.IsZero() || now.Sub(s.renewed) < reauthIntervalMin || mechanism != s.mechanism) {
		return offered, ErrNoLogin
	}
	if chosen == nil {
		err := &UnknownMechanismError{offered}
		c.reportLogin(fmt.Sprintf("%.*s", claimedMax, mechanism), "", err)
		return offered, err
	}
	if s.user != "" {
		s.renewed = now
	}
	s.exchange, s.mechanism, s.raw, s.began = chosen.Begin(), chosen.Name(), raw, now
	return offered, nil
}

// Login processes a token for SaslAuthenticate. If that completes the exchange, lifetime is how long the session lasts;
// zero means unlimited. The error is ErrNoLogin or an *auth.Failure, after which the connection must be closed.
func (c *Conn) Login(token []byte) (answer []byte, lifetime time.Duration, err error) {
	if c == nil || c.session == nil || c.session.exchange == nil {
		return nil, 0, ErrNoLogin
	}
	s := c.session
	if s.refusal != nil {
		return nil, 0, s.refusal
	}
	answer, done, err := s.step(token)
	if err == nil && !done {
		return answer, 0, nil
	}
	result := s.exchange.Result()
	if err == nil && s.user != "" && s.user != result.Principal.Name {
		answer, err = nil, &auth.Failure{
			Message: "Cannot change principals during re-authentication from " + c.principal.String() + " to " + result.Principal.String(),
			Reason:  "the principal changed during re-authentication",
		}
	}
	if proof, ok := s.exchange.(auth.Withdrawable); ok && err == nil {
		s.proof.Store(&proof) // before the check, so that either it or a concurrent CloseWithdrawn sees a deletion. keeps I13
		if proof.Withdrawn() {
			answer, err = nil, auth.Refuse(s.mechanism, errWithdrawn.Error())
		}
	}
	if err != nil {
		s.refusal = err
		c.reportLogin(s.mechanism, fmt.Sprintf("%.*s", claimedMax, result.Claimed), err)
		if answer == nil {
			return nil, 0, err
		}
		// Many clients hang up at an error challenge, so the cause is logged now.
		c.server.faults.report("authentication failed", "client", c.nc.RemoteAddr(), "reason", err)
		return answer, 0, nil
	}
	c.principal, s.password = result.Principal, result.Password
	s.user, s.exchange, s.raw, s.ends = result.Principal.Name, nil, false, result.Expires
	c.reportLogin(s.mechanism, s.user, nil)
	if limit := s.login.SessionMax[s.mechanism]; limit > 0 && (s.ends.IsZero() || s.began.Add(limit).Before(s.ends)) {
		s.ends = s.began.Add(limit) // the exchange counts toward the lifetime
	}
	if !s.ends.IsZero() {
		lifetime = min(max(time.Until(s.ends), time.Millisecond), lifetimeMax)
	}
	return answer, lifetime, nil
}

// step is Exchange.Step, in which a panic fails only the login. keeps I3
func (s *session) step(token []byte) (answer []byte, done bool, err error) {
	err = panics.Contain(func() (err error) {
		answer, done, err = s.exchange.Step(token)
		return err
	})
	if bug, ok := errors.AsType[*panics.Error](err); ok {
		return nil, false, auth.Refuse(s.mechanism, bug.Error())
	}
	return answer, done, err
}

// lifetimeMax keeps a session's lifetime from overflowing a client's nanosecond clock.
const lifetimeMax = math.MaxInt64 / 2

// answerToken handles a token in a bare frame. Such an exchange reports a failure only by closing the connection.
func (c *Conn) answerToken(token []byte) error {
	c.enter(handling)
	answer, _, err := c.Login(token)
	if err != nil {
		c.delayFailure()
		return &closeError{fmt.Errorf("authentication failed: %w", err)}
	}
	at := c.begin()
	c.out = append(c.out, answer...)
	c.finish(at, 0)
	return nil
}

// delayFailure waits for Login.FailedDelay, which slows down password guessing.
func (c *Conn) delayFailure() {
	if c.session == nil || c.session.login.FailedDelay <= 0 {
		return
	}
	c.flushBeforeWait() // keeps I5
	// No wait lasts longer than IdleMax.
	t := time.NewTimer(min(c.session.login.FailedDelay, c.server.limits.IdleMax))
	defer t.Stop()
	select {
	case <-t.C:
	case <-c.ctx.Done():
	}
}
