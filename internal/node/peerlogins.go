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
func (w *network) preparePeerLogins() error {
	s := w.cfg.fileLayers()
	for _, d := range []*peer.Dialer{&w.controllerDialer, &w.brokerDialer} {
		sometimes := rate.Sometimes{First: 3, Interval: 10 * time.Second}
		d.Refused = func(address string, err error) {
			sometimes.Do(func() { w.log.Warn("cannot authenticate with another node", "address", address, "error", err) })
		}
	}
	var controllerErr, brokerErr error
	w.controllerDialer.SASL, controllerErr = w.peerLogin(s.ControllerListener(), w.cfg.Security.ControllerMechanism,
		"sasl.mechanism.controller.protocol")
	if m := w.controllerDialer.SASL; m != nil && strings.HasPrefix(m.Name(), "SCRAM-") {
		controllerErr = errors.New("sasl.mechanism.controller.protocol must be PLAIN, OAUTHBEARER or GSSAPI: " +
			"SCRAM users are in the metadata log, which needs the quorum first")
	}
	w.brokerDialer.SASL, brokerErr = w.peerLogin(s.InterBrokerListener(), w.cfg.Security.InterBrokerMechanism,
		"sasl.mechanism.inter.broker.protocol")
	if !s.HasRole("broker") { // only admin queries need it, and they report their own failure
		brokerErr = nil
	}
	if !s.Clustered() {
		return nil
	}
	return errors.Join(controllerErr, brokerErr)
}

// peerLogin prepares the login with a mechanism. mechanismKey names its setting in errors.
func (w *network) peerLogin(listenerName, name, mechanismKey string) (sasl.Mechanism, error) {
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

// prepareDialers completes the dialers once the node knows its id.
func (w *network) prepareDialers() {
	for _, d := range []*peer.Dialer{&w.controllerDialer, &w.brokerDialer} {
		d.Dial, d.ClientID, d.ClusterID = w.dial, peer.ClientID(w.id), w.clusterID
		d.Silence, d.ConnectTimeout = w.cfg.Quorum.RequestTimeout, w.cfg.Network.ConnectTimeout
	}
}
