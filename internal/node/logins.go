package node

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/node/settings"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/auth/kerberos"
	"github.com/quire-log/quire/internal/security/auth/oauth"
	"github.com/quire-log/quire/internal/security/auth/saslclient"
	"github.com/quire-log/quire/internal/wire"
)

// What listeners demand of clients, by sasl.enabled.mechanisms, sasl.jaas.config and their kin. PLAIN's users are in the file and
// are read at the start; SCRAM's are in the cluster's metadata, and asked for at each login.

// prepareLogins reads the TLS and SASL settings, and starts to fetch JWKS. Its errors hold no secret.
func (n *Node) prepareLogins() error {
	if err := n.readLogins(); err != nil {
		return err
	}
	for _, l := range n.listeners {
		if l.unopened {
			n.log.Warn("the controller listener is not opened, so no other node can join: configure a SASL mechanism for it", "listener", l.name)
		}
		if l.login != nil {
			n.startMechanisms(l)
		}
	}
	for key := range n.static {
		if base, _ := config.Base(key); base == "sasl.jaas.config" && !n.readsJAAS(key) {
			n.log.Warn("ignored a JAAS setting: configure a listener with listener.name.LISTENER.MECHANISM.sasl.jaas.config, in lower case", "key", key)
		}
	}
	return nil
}

func (n *Node) startMechanisms(l *listener) {
	log := n.log.With("listener", l.name)
	for _, m := range l.login.Mechanisms {
		if server, ok := m.(*oauth.Server); ok {
			n.background.Go(func() { server.Run(n.running, log) })
		}
	}
}

func usesSASL(protocol string) bool { return strings.HasPrefix(protocol, "SASL_") }

// saslSettings are the sasl.* values of a listener's mechanism.
func (n *Node) saslSettings(listener, mechanism string) map[string]string {
	prefix := config.ListenerPrefix(listener)
	return n.fileLayers().WithPrefix("sasl.", "", prefix, prefix+strings.ToLower(mechanism)+".")
}

func (n *Node) readLogins() (err error) {
	if err := n.prepareTLS(); err != nil {
		return err
	}
	if n.adminAccess, err = admin.ParseAccess(n.fileLayers()); err != nil {
		return err
	}
	for _, l := range n.listeners {
		if !usesSASL(l.protocol) {
			continue
		}
		l.login, err = n.loginOf(l)
		if l.unopened = err != nil && l.controller && !n.fileLayers().Clustered(); err != nil && !l.unopened {
			return err
		}
	}
	if err := n.checkConsole(); err != nil {
		return err
	}
	return n.preparePeerLogins()
}

// CheckLogins refuses properties, in order by config.CheckStatic, with which a start would find that a listener's logins are not.
func CheckLogins(properties map[string]string) error {
	n := &Node{}
	n.configure(properties)
	var err error
	if n.listeners, err = parseListeners(n.static); err != nil {
		return err
	}
	return n.readLogins()
}

// jaasKey is the key of a listener's JAAS configuration for a mechanism.
func jaasKey(l *listener, mechanism string) string {
	return "listener.name." + strings.ToLower(l.name) + "." + strings.ToLower(mechanism) + ".sasl.jaas.config"
}

// readsJAAS tells whether a key says something of a mechanism that some listener offers.
func (n *Node) readsJAAS(key string) bool {
	if m := n.controllerDialer.SASL; m != nil && key == jaasKey(&listener{name: n.fileLayers().ControllerListener()}, m.Name()) {
		return true
	}
	return slices.ContainsFunc(n.listeners, func(l *listener) bool {
		return l.login != nil && slices.ContainsFunc(l.login.Mechanisms, func(m auth.Mechanism) bool { return jaasKey(l, m.Name()) == key })
	})
}

func (n *Node) loginOf(l *listener) (*wire.Login, error) {
	cfg := settings.ParseLogin(n.static, l.name, "")
	login := &wire.Login{
		TokenBytesMax: max(cfg.TokenBytesMax, 0),
		FailedDelay:   n.cfg.Security.FailedLoginDelay,
		SessionMax:    map[string]time.Duration{},
	}
	for _, name := range cfg.Mechanisms {
		if _, twice := login.SessionMax[name]; twice {
			continue
		}
		m, err := n.mechanism(l, name)
		if err != nil {
			return nil, err
		}
		login.Mechanisms = append(login.Mechanisms, m)
		login.SessionMax[name] = settings.ParseLogin(n.static, l.name, name).SessionMax
	}
	if len(login.Mechanisms) == 0 {
		return nil, fmt.Errorf("listener %s: sasl.enabled.mechanisms is empty, so no client could authenticate", l.name)
	}
	return login, nil
}

func (n *Node) mechanism(l *listener, name string) (m auth.Mechanism, err error) {
	key := jaasKey(l, name)
	jaas, configured := n.static[key]
	var options map[string]string
	if configured {
		if options, err = auth.ModuleOptions(jaas, name); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
	}
	if err := auth.CheckJVMAllows(name, n.saslSettings(l.name, name)); err != nil {
		return nil, fmt.Errorf("listener %s: %w", l.name, err)
	}
	switch name {
	case "PLAIN":
		if !configured {
			return nil, fmt.Errorf("listener %s: PLAIN is among sasl.enabled.mechanisms, but %s, which names its users, is not set; "+
				`it can be org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";`, l.name, key)
		}
		users, err := auth.PlainUsers(jaas)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		return auth.NewPlain(users), nil
	case auth.ScramSHA256.Name:
		m = n.scram(auth.ScramSHA256)
	case auth.ScramSHA512.Name:
		m = n.scram(auth.ScramSHA512)
	case oauth.Name:
		m, err = oauth.NewServer(n.saslSettings(l.name, name), options)
	case kerberos.Name:
		m, err = kerberos.NewServer(n.saslSettings(l.name, name), options)
	default:
		err = fmt.Errorf("sasl.enabled.mechanisms has %s, but Quire supports %s", name, saslclient.Supported)
	}
	if err != nil {
		return nil, fmt.Errorf("listener %s: %w", l.name, err)
	}
	return m, nil
}

// scram logs in the users whose credentials the newest image has.
func (n *Node) scram(h *auth.ScramHash) *auth.Scram {
	s := auth.NewScram(h, func(user string) (auth.Credential, bool) {
		c := n.metadataLog.Image().ScramCredential(user, h.Number)
		if c == nil {
			return auth.Credential{}, false
		}
		return auth.Credential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations}, true
	})
	if secret := n.cfg.Security.TokenSecret; secret != "" {
		s.Tokens = func(id string) (auth.Token, bool) {
			t := n.metadataLog.Image().DelegationToken(id)
			if t == nil {
				return auth.Token{}, false
			}
			// An owner of another type must not become the user of the same name.
			owner, _ := auth.ParsePrincipal(t.Owner)
			return auth.Token{Owner: owner.Name, HMAC: auth.TokenHMAC(secret, id), Expires: time.UnixMilli(t.ExpirationTimestamp)}, owner.Type == auth.UserType && owner.Name != ""
		}
	}
	return s
}
