package node

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node/settings"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/auth/kerberos"
	"github.com/quire-log/quire/internal/security/auth/oauth"
	"github.com/quire-log/quire/internal/security/auth/saslclient"
	"github.com/quire-log/quire/internal/wire"
)

// This file reads the SASL settings of the listeners. PLAIN's users are in server.properties, and are read at the start. SCRAM's
// users are in the cluster's metadata, and are looked up at each login.

// startLogins starts to fetch JWKS, and warns of SASL settings that have no effect.
func (w *ports) startLogins() {
	for _, l := range w.listeners {
		if l.unopened {
			w.log.Warn("the controller listener is not opened, so no other node can join: configure a SASL mechanism for it",
				"listener", l.name)
		}
		if l.login != nil {
			w.startMechanisms(l)
		}
	}
	for key := range w.cfg.static {
		if base, _ := config.Base(key); base == "sasl.jaas.config" && !w.readsJAAS(key) {
			w.log.Warn("ignored a JAAS setting: configure a listener with "+
				"listener.name.LISTENER.MECHANISM.sasl.jaas.config, in lower case",
				"key", key)
		}
	}
}

func (w *ports) startMechanisms(l *listener) {
	log := w.log.With("listener", l.name)
	for _, m := range l.login.Mechanisms {
		if server, ok := m.(*oauth.Server); ok {
			w.background.Go(func() { server.Run(w.running, log) })
		}
	}
}

func usesSASL(protocol string) bool { return strings.HasPrefix(protocol, "SASL_") }

// saslSettings are the sasl.* values of a listener's mechanism.
func (c *configuration) saslSettings(listener, mechanism string) map[string]string {
	return c.fileLayers().SASL(listener, mechanism)
}

func (w *ports) readLogins() (err error) {
	for _, l := range w.listeners {
		if !usesSASL(l.protocol) {
			continue
		}
		l.login, err = w.loginOf(l)
		if err == nil {
			continue
		}
		if !l.controller || w.cfg.fileLayers().Clustered() {
			return err
		}
		l.unopened = true // a single node does not need its controller listener
	}
	return nil
}

// CheckLogins returns the error that a start would find in the TLS and SASL settings. The properties have passed config.CheckStatic.
func CheckLogins(properties map[string]string) error {
	self, cfg := inspectOnly(Options{Properties: properties})
	_, err := readPorts(self, cfg, Options{})
	return err
}

// jaasKey is the key of a listener's JAAS configuration for a mechanism.
func jaasKey(l *listener, mechanism string) string {
	return "listener.name." + strings.ToLower(l.name) + "." + strings.ToLower(mechanism) + ".sasl.jaas.config"
}

// readsJAAS tells whether a key says something of a mechanism that some listener offers.
func (w *ports) readsJAAS(key string) bool {
	if m := w.atControllers.sasl; m != nil && key == jaasKey(&listener{name: w.cfg.fileLayers().ControllerListener()}, m.Name()) {
		return true
	}
	return slices.ContainsFunc(w.listeners, func(l *listener) bool {
		return l.login != nil && slices.ContainsFunc(l.login.Mechanisms, func(m auth.Mechanism) bool { return jaasKey(l, m.Name()) == key })
	})
}

func (w *ports) loginOf(l *listener) (*wire.Login, error) {
	cfg := settings.ParseLogin(w.cfg.static, l.name, "")
	login := &wire.Login{
		TokenBytesMax: max(cfg.TokenBytesMax, 0),
		FailedDelay:   w.cfg.Security.FailedLoginDelay,
		SessionMax:    map[string]time.Duration{},
	}
	for _, name := range cfg.Mechanisms {
		if _, twice := login.SessionMax[name]; twice {
			continue
		}
		m, err := w.mechanism(l, name)
		if err != nil {
			return nil, err
		}
		login.Mechanisms = append(login.Mechanisms, m)
		login.SessionMax[name] = settings.ParseLogin(w.cfg.static, l.name, name).SessionMax
	}
	if len(login.Mechanisms) == 0 {
		return nil, fmt.Errorf("listener %s: sasl.enabled.mechanisms is empty, so no client could authenticate", l.name)
	}
	return login, nil
}

func (w *ports) mechanism(l *listener, name string) (m auth.Mechanism, err error) {
	key := jaasKey(l, name)
	jaas, configured := w.cfg.static[key]
	var options map[string]string
	if configured {
		if options, err = auth.ModuleOptions(jaas, name); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
	}
	if err := auth.CheckJVMAllows(name, w.cfg.saslSettings(l.name, name)); err != nil {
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
		m = w.scram(auth.ScramSHA256, metadata.Empty)
	case auth.ScramSHA512.Name:
		m = w.scram(auth.ScramSHA512, metadata.Empty)
	case oauth.Name:
		m, err = oauth.NewServer(w.cfg.saslSettings(l.name, name), options)
	case kerberos.Name:
		m, err = kerberos.NewServer(w.cfg.saslSettings(l.name, name), options)
	default:
		err = fmt.Errorf("sasl.enabled.mechanisms has %s, but Quire supports %s", name, saslclient.Supported)
	}
	if err != nil {
		return nil, fmt.Errorf("listener %s: %w", l.name, err)
	}
	return m, nil
}

// withStoredUsers returns a copy of a listener whose mechanisms know the users in the metadata.
func (w *network) withStoredUsers(l listener, local *localUsers) *listener {
	if l.login == nil {
		return &l
	}
	login := *l.login
	login.Mechanisms = slices.Clone(login.Mechanisms)
	for i, m := range login.Mechanisms {
		if server, ok := m.(*oauth.Server); ok {
			login.Mechanisms[i] = server.In(local)
		}
		for _, hash := range []*auth.ScramHash{auth.ScramSHA256, auth.ScramSHA512} {
			if m.Name() == hash.Name {
				login.Mechanisms[i] = w.scram(hash, w.committed)
			}
		}
	}
	l.login = &login
	return &l
}

// scram logs in the users whose credentials the newest image has.
func (w *ports) scram(h *auth.ScramHash, committed func() *metadata.Image) *auth.Scram {
	s := auth.NewScram(h, func(user string) (auth.Credential, bool) {
		img := committed()
		c := img.ScramCredential(user, h.Number)
		if c == nil {
			return auth.Credential{}, false
		}
		return auth.Credential{
			Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations, Origin: img.ScramOrigin(user),
		}, true
	})
	s.Origin = func(user string) any { return committed().ScramOrigin(user) }
	if secret := w.cfg.Security.TokenSecret; secret != "" {
		s.Tokens = func(id string) (auth.Token, bool) {
			t := committed().DelegationToken(id)
			if t == nil {
				return auth.Token{}, false
			}
			// An owner of another type must not become the user of the same name.
			owner, _ := auth.ParsePrincipal(t.Owner)
			ownedByUser := owner.Type == auth.UserType && owner.Name != ""
			expires := time.UnixMilli(t.ExpirationTimestamp)
			return auth.Token{Owner: owner.Name, HMAC: auth.TokenHMAC(secret, id), Expires: expires}, ownedByUser
		}
	}
	return s
}
