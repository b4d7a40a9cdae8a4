package httpserver

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/tlsconfig"
	"github.com/quire-log/quire/internal/wire"
)

// A Listener is what a Kafka listener demands of its clients.
type Listener struct {
	Name        string
	Login       *wire.Login // nil: no SASL
	TLS         bool
	Certificate bool // ssl.client.auth=required
	// Clients verifies client certificates. It is nil if the listener asks for none.
	Clients *tlsconfig.Config
	// Foreign marks a secured listener whose users this node cannot check, such as one that only other brokers have.
	Foreign bool
	// InterBroker marks the listener that brokers use.
	InterBroker bool
	// SingleSignOn marks an entry that stands for the server's own login, and for no Kafka listener.
	SingleSignOn bool
}

func hasSingleSignOn(listeners []Listener) bool {
	return slices.ContainsFunc(listeners, func(l Listener) bool { return l.SingleSignOn })
}

// TakesPasswords reports whether a user can log in with a password.
func TakesPasswords(listeners []Listener) bool {
	return slices.ContainsFunc(listeners, Listener.takesPassword)
}

func (l Listener) needsLogin() bool { return l.Login != nil || l.Certificate || l.Foreign }

func (l Listener) takesPassword() bool {
	return l.Login != nil && !l.Certificate && !l.Foreign &&
		slices.ContainsFunc(l.Login.Mechanisms, func(m auth.Mechanism) bool { return passwordClient(m.Name(), "", "") != nil })
}

// NeedsLogin reports whether a server refuses anonymous users. One open listener is not enough, since it may be
// reachable only by other brokers. keeps I1
func NeedsLogin(listeners []Listener) bool {
	return slices.ContainsFunc(listeners, Listener.needsLogin) || hasSingleSignOn(listeners)
}

// An Exposure says how a server is reached.
type Exposure struct {
	// Prefix begins the server's settings: "console" or "schema.registry".
	Prefix        string
	Name          string // of the server, if Prefix does not tell it
	Loopback      bool
	TLS           bool
	AllowInsecure bool // the setting allow.insecure under Prefix
	// BesideOpenListener means that other machines can already do, through a Kafka listener without a login, all that the server offers.
	BesideOpenListener bool
}

func (e Exposure) name() string { return cmp.Or(e.Name, strings.ReplaceAll(e.Prefix, ".", " ")) }

// Check refuses to serve other machines without a login, or with less encryption than the listeners have.
func (e Exposure) Check(listeners []Listener) error {
	switch {
	case e.Loopback || e.AllowInsecure:
		return nil
	case !NeedsLogin(listeners) && !e.BesideOpenListener:
		return fmt.Errorf("the address is not loopback, and no Kafka listener has a login for the %s to use: "+
			"add a SASL listener with PLAIN or SCRAM, or set %s.allow.insecure=true", e.name(), e.Prefix)
	case !e.TLS && slices.ContainsFunc(listeners, func(l Listener) bool { return l.TLS }):
		return fmt.Errorf("the address is not loopback, and the %s lacks the TLS of the Kafka listeners: "+
			"set %s.ssl.enable=true, or %[2]s.allow.insecure=true behind a TLS proxy", e.name(), e.Prefix)
	}
	return nil
}

// Closed returns why the server must refuse every request, or nil. keeps I1
func (e Exposure) Closed(listeners []Listener) error {
	if err := cmp.Or(e.checkLogin(listeners), e.Check(listeners)); err != nil {
		return fmt.Errorf("the %s is closed: %w", e.name(), err)
	}
	return nil
}

// checkLogin returns why nobody can log in although a login is needed, or nil.
func (e Exposure) checkLogin(listeners []Listener) error {
	i := slices.IndexFunc(listeners, Listener.needsLogin)
	switch {
	case i < 0 || TakesPasswords(listeners) || hasSingleSignOn(listeners) || len(tokenListeners(listeners)) > 0:
		return nil
	case e.TLS && len(certificateListeners(listeners)) > 0:
		return nil
	case len(certificateListeners(listeners)) > 0:
		return fmt.Errorf("listener %s needs a client certificate, for which the %s needs TLS: set %s.ssl.enable=true",
			certificateListeners(listeners)[0].Name, e.name(), e.Prefix)
	case listeners[i].Foreign:
		return fmt.Errorf("listener %s is secured, and this node cannot check its users: "+
			"use the %s of a broker with a PLAIN or SCRAM listener", listeners[i].Name, e.name())
	}
	return fmt.Errorf("listener %s needs a login that the %s cannot check, such as Kerberos, or SASL with a client certificate: "+
		"add a listener with PLAIN or SCRAM", listeners[i].Name, e.name())
}
