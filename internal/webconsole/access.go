package webconsole

import (
	"errors"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/wire"
)

// A Listener is what a Kafka listener demands of its clients.
type Listener struct {
	Name        string
	Login       *wire.Login // nil: no SASL
	TLS         bool
	Certificate bool // ssl.client.auth=required
	// Foreign marks a secured listener whose users this node cannot check, such as one that only other brokers have.
	Foreign bool
}

func (l Listener) needsLogin() bool { return l.Login != nil || l.Certificate || l.Foreign }

func (l Listener) takesPassword() bool {
	return l.Login != nil && !l.Certificate && !l.Foreign &&
		slices.ContainsFunc(l.Login.Mechanisms, func(m auth.Mechanism) bool { return passwordClient(m.Name(), "", "") != nil })
}

// NeedsLogin reports whether the console refuses anonymous users. One open listener is not enough, since it may be
// reachable only by other brokers. keeps I1
func NeedsLogin(listeners []Listener) bool {
	return slices.ContainsFunc(listeners, Listener.needsLogin)
}

// An Exposure says how the console is reached.
type Exposure struct {
	Loopback      bool
	TLS           bool
	AllowInsecure bool // console.allow.insecure
}

// Check refuses to serve other machines without a login, or with less encryption than the listeners have.
func (e Exposure) Check(listeners []Listener) error {
	switch {
	case e.Loopback || e.AllowInsecure:
		return nil
	case !NeedsLogin(listeners):
		return errors.New("the address is not loopback, and no Kafka listener has a login for the console to use: add a SASL listener with PLAIN or SCRAM, or set console.allow.insecure=true")
	case !e.TLS && slices.ContainsFunc(listeners, func(l Listener) bool { return l.TLS }):
		return errors.New("the address is not loopback, and the console lacks the TLS of the Kafka listeners: set console.ssl.enable=true, or console.allow.insecure=true behind a TLS proxy")
	}
	return nil
}

// whyClosed returns why nobody can log in although a login is needed, or nil. keeps I1
func whyClosed(listeners []Listener) error {
	i := slices.IndexFunc(listeners, Listener.needsLogin)
	switch {
	case i < 0 || slices.ContainsFunc(listeners, Listener.takesPassword):
		return nil
	case listeners[i].Foreign:
		return fmt.Errorf("listener %s is secured, and this node cannot check its users: use the console of a broker with a PLAIN or SCRAM listener", listeners[i].Name)
	}
	return fmt.Errorf("listener %s needs a client certificate, Kerberos or OAuth, and the console can only ask for a password: add a listener with PLAIN or SCRAM", listeners[i].Name)
}
