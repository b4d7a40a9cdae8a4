package node

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"golang.org/x/time/rate"

	"github.com/quire-log/quire/internal/security/auth/saslclient"
	"github.com/quire-log/quire/internal/wire/peer"
)

// preparePeerLogins reads how this node logs in at other nodes. A single node starts without.
func (n *Node) preparePeerLogins() error {
	s := n.fileLayers()
	for _, d := range []*peer.Dialer{&n.controllerDialer, &n.brokerDialer} {
		sometimes := rate.Sometimes{First: 3, Interval: 10 * time.Second}
		d.Refused = func(address string, err error) {
			sometimes.Do(func() { n.log.Warn("cannot authenticate with another node", "address", address, "error", err) })
		}
	}
	var controllerErr, brokerErr error
	n.controllerDialer.SASL, controllerErr = n.peerLogin(s.ControllerListener(), n.cfg.Security.ControllerMechanism, "sasl.mechanism.controller.protocol")
	if m := n.controllerDialer.SASL; m != nil && strings.HasPrefix(m.Name(), "SCRAM-") {
		controllerErr = errors.New("sasl.mechanism.controller.protocol must be PLAIN, OAUTHBEARER or GSSAPI: SCRAM users are in the metadata log, which needs the quorum first")
	}
	n.brokerDialer.SASL, brokerErr = n.peerLogin(s.InterBrokerListener(), n.cfg.Security.InterBrokerMechanism, "sasl.mechanism.inter.broker.protocol")
	if !s.HasRole("broker") { // only admin queries need it, and they report their own failure
		brokerErr = nil
	}
	if !s.Clustered() {
		return nil
	}
	return errors.Join(controllerErr, brokerErr)
}

// peerLogin prepares the login with a mechanism. mechanismKey names its setting in errors.
func (n *Node) peerLogin(listenerName, name, mechanismKey string) (sasl.Mechanism, error) {
	if !usesSASL(n.fileLayers().Protocol(listenerName)) {
		return nil, nil
	}
	key := jaasKey(&listener{name: listenerName}, name)
	jaas, set := n.static[key]
	if !set {
		return nil, fmt.Errorf("%s=%s: %s must give the credentials with which this node logs in at other nodes", mechanismKey, name, key)
	}
	mechanism, err := saslclient.New(name, jaas, n.saslSettings(listenerName, name))
	if err != nil {
		return nil, fmt.Errorf("this node cannot log in at other nodes with %s: %w", key, err)
	}
	return mechanism, nil
}

// prepareDialers completes the dialers once the node knows its id.
func (n *Node) prepareDialers() {
	for _, d := range []*peer.Dialer{&n.controllerDialer, &n.brokerDialer} {
		d.Dial, d.ClientID = n.options.Dial, peer.ClientID(n.id)
		d.Silence, d.ConnectTimeout = n.cfg.Quorum.RequestTimeout, n.cfg.Network.ConnectTimeout
	}
	n.brokerDialer.Image = n.newest.Load
}
