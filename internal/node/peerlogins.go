package node

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"golang.org/x/time/rate"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/auth/saslclient"
	"github.com/quire-log/quire/internal/security/tlsconfig"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A peerLogin is how this node logs in at one listener of other nodes.
type peerLogin struct {
	tls      *tlsconfig.Reloader // nil: plaintext
	sasl     sasl.Mechanism      // nil: no login
	warnings *rate.Sometimes
}

// readPeerLogins reads how this node logs in at other nodes. A single node starts without.
func (w *ports) readPeerLogins() (atControllers, atBrokers peerLogin, _ error) {
	s, security := w.cfg.fileLayers(), w.cfg.Security
	read := func(listener, name, key string) (peerLogin, error) {
		mechanism, err := w.peerMechanism(listener, name, key)
		return peerLogin{tls: w.tls[listener], sasl: mechanism, warnings: &rate.Sometimes{First: 3, Interval: 10 * time.Second}}, err
	}
	atControllers, controllerErr := read(s.ControllerListener(), security.ControllerMechanism, "sasl.mechanism.controller.protocol")
	if m := atControllers.sasl; m != nil && strings.HasPrefix(m.Name(), "SCRAM-") {
		controllerErr = errors.New("sasl.mechanism.controller.protocol must be PLAIN, OAUTHBEARER or GSSAPI: " +
			"SCRAM users are in the metadata log, which needs the quorum first")
	}
	atBrokers, brokerErr := read(s.InterBrokerListener(), security.InterBrokerMechanism, "sasl.mechanism.inter.broker.protocol")
	if !s.HasRole("broker") { // only admin queries need it, and they report their own failure
		brokerErr = nil
	}
	if !s.Clustered() {
		return atControllers, atBrokers, nil
	}
	return atControllers, atBrokers, errors.Join(controllerErr, brokerErr)
}

// peerMechanism prepares the login with a mechanism. mechanismKey names its setting in errors.
func (w *ports) peerMechanism(listenerName, name, mechanismKey string) (sasl.Mechanism, error) {
	if !usesSASL(w.cfg.fileLayers().Protocol(listenerName)) {
		return nil, nil
	}
	key := jaasKey(&listener{name: listenerName}, name)
	jaas, set := w.cfg.static[key]
	if !set {
		return nil, fmt.Errorf("%s=%s: %s must give the credentials with which this node logs in at other nodes", mechanismKey, name, key)
	}
	mechanism, err := saslclient.New(name, jaas, w.cfg.saslSettings(listenerName, name))
	if err != nil {
		return nil, fmt.Errorf("this node cannot log in at other nodes with %s: %w", key, err)
	}
	return mechanism, nil
}

// dialer returns a new dialer for the node self. image limits the versions of requests to brokers, and is nil for controllers.
func (w *ports) dialer(login peerLogin, self identity, image func() *metadata.Image) *peer.Dialer {
	return &peer.Dialer{
		Dial: w.dial, ClientID: peer.ClientID(self.id), ClusterID: self.clusterID, TLS: login.tls, SASL: login.sasl, Image: image,
		Silence: w.cfg.Quorum.RequestTimeout, ConnectTimeout: w.cfg.Network.ConnectTimeout,
		Refused: func(address string, err error) {
			login.warnings.Do(func() { w.log.Warn("cannot authenticate with another node", "address", address, "error", err) })
		},
	}
}
