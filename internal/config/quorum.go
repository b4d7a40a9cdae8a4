package config

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
)

// HasRole reports whether process.roles has "broker" or "controller".
func (l Layers) HasRole(role string) bool {
	return slices.Contains(l.Of("process.roles").Items(), role)
}

// A Voter is an entry of controller.quorum.voters.
type Voter struct {
	ID   int32
	Host string
	Port uint16
}

// Voters returns the valid entries of controller.quorum.voters. CheckStatic refuses the others.
func (l Layers) Voters() (voters []Voter) {
	for _, item := range l.Of("controller.quorum.voters").Items() {
		id, complaint := parseVoter(item)
		_, address, _ := strings.Cut(item, "@")
		if host, port, ok := splitAddress(address); ok && complaint == "" {
			voters = append(voters, Voter{id, host, port})
		}
	}
	return voters
}

// splitAddress reads HOST:PORT. Like Kafka, it ignores a listener name before it.
func splitAddress(address string) (host string, port uint16, ok bool) {
	if _, rest, named := strings.Cut(address, "://"); named {
		address = rest
	}
	host, text, err := net.SplitHostPort(address)
	n, portErr := strconv.ParseUint(text, 10, 16)
	return host, uint16(n), err == nil && portErr == nil
}

// BootstrapServers returns controller.quorum.bootstrap.servers without this node's own controller listener.
func (l Layers) BootstrapServers() (addresses []string) {
	for _, item := range l.Of("controller.quorum.bootstrap.servers").Items() {
		if host, port, ok := splitAddress(item); ok && !l.listensOn(host, port) {
			addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(int(port))))
		}
	}
	return addresses
}

func (l Layers) listensOn(host string, port uint16) bool {
	bound, _ := Listeners(l.Static, "listeners") // checkListeners reports the errors
	advertised, _ := Listeners(l.Static, "advertised.listeners")
	all := slices.Concat(bound, advertised)
	numeric := strings.NewReplacer("localhost", "127.0.0.1").Replace
	named := func(a ListenerAddress) bool { return strings.EqualFold(numeric(a.Host), numeric(host)) }
	hostname, _ := os.Hostname() // without one, the other names decide
	local := net.ParseIP(numeric(host)).IsLoopback() || strings.EqualFold(host, hostname) || slices.ContainsFunc(all, named)
	return slices.ContainsFunc(all, func(a ListenerAddress) bool {
		return a.Port == port && (named(a) || local && (a.Host == "" || net.ParseIP(a.Host).IsUnspecified()))
	})
}

// Clustered reports whether the configuration is that of one of several nodes.
func (l Layers) Clustered() bool {
	if !l.HasRole("broker") || !l.HasRole("controller") {
		return true
	}
	if voters := l.Voters(); len(voters) > 0 {
		return len(voters) > 1
	}
	return len(l.BootstrapServers()) > 0 && l.hasControllerListener()
}

// Joins reports whether a node with empty directories asks other controllers for its cluster id. A static voter is never new.
func (l Layers) Joins() bool {
	if len(l.Voters()) > 0 {
		return !l.HasRole("controller")
	}
	return l.Clustered() && len(l.BootstrapServers()) > 0
}

func (l Layers) hasControllerListener() bool {
	listeners, _ := Listeners(l.Static, "listeners") // checkListeners reports the error
	return slices.ContainsFunc(listeners, func(a ListenerAddress) bool {
		return slices.ContainsFunc(l.Of("controller.listener.names").Items(), func(name string) bool { return strings.EqualFold(name, a.Name) })
	})
}

// InterBrokerListener is the name of the listener on which brokers reach each other.
func (l Layers) InterBrokerListener() string {
	return strings.ToUpper(cmp.Or(l.Of("inter.broker.listener.name").Text, l.Of("security.inter.broker.protocol").Text))
}

// ControllerListener is the name of the listener on which nodes reach controllers.
func (l Layers) ControllerListener() string {
	return strings.ToUpper(cmp.Or(l.Of("controller.listener.names").Items()...))
}

// Protocol is the security protocol of a listener, "" if it has none.
func (l Layers) Protocol(listener string) string {
	protocols, _ := protocolMap(l) // checkListeners reports the error
	return protocols[listener]
}

func checkIdentity(_ map[string]string, l Layers) error {
	if node, broker := l.Of("node.id"), l.Of("broker.id"); node.Text != broker.Text && !node.Null {
		return refuse(broker, "You must set `node.id` to the same value as `broker.id`, which is "+node.Text+" here.")
	}
	if !l.HasRole("broker") && !l.HasRole("controller") {
		return refuse(l.Of("process.roles"), "a node must be a broker, a controller, or both")
	}
	return nil
}

func checkQuorum(_ map[string]string, l Layers) error {
	voters, node := l.Of("controller.quorum.voters"), l.Of("node.id")
	var ids []string
	for _, v := range l.Voters() {
		id := strconv.Itoa(int(v.ID))
		if v.ID < 0 || slices.Contains(ids, id) {
			return refuse(voters, "voter id "+id+" is negative or is listed twice")
		}
		ids = append(ids, id)
	}
	bootstrap := l.Of("controller.quorum.bootstrap.servers")
	for _, item := range bootstrap.Items() {
		if _, _, ok := splitAddress(item); !ok {
			return refuse(bootstrap, "Failed to parse host name and port from "+item)
		}
	}
	// Without node.id the directory says who this node is, and the start checks again.
	switch member, set := slices.Contains(ids, node.Text), strings.Join(ids, ", "); {
	case l.HasRole("controller") && len(ids) > 0 && !node.Null && !member:
		return refuse(voters, fmt.Sprintf("If process.roles contains the 'controller' role, the node id %s must be included in the set of voters controller.quorum.voters=Set(%s)", node.Text, set))
	case !l.HasRole("controller") && member:
		return refuse(voters, fmt.Sprintf("If process.roles contains just the 'broker' role, the node id %s must not be included in the set of voters controller.quorum.voters=Set(%s)", node.Text, set))
	case !l.HasRole("controller") && len(ids)+len(l.BootstrapServers()) == 0:
		return refuse(l.Of("process.roles"), "a broker without the controller role needs controller.quorum.bootstrap.servers or controller.quorum.voters")
	}
	return nil
}

// checkPeerListeners checks the listeners that the nodes of a cluster use between them.
func checkPeerListeners(_ map[string]string, l Layers) error {
	if !l.Clustered() {
		return nil
	}
	names := l.Of("controller.listener.names")
	switch protocol := l.Protocol(l.ControllerListener()); {
	case protocol == "":
		return refuse(names, "listener.security.protocol.map must map the first of these to a security protocol")
	case l.HasRole("controller") && !l.hasControllerListener():
		return refuse(names, "controller.listener.names must contain at least one value appearing in the 'listeners' configuration when running the KRaft controller role")
	case !l.HasRole("controller") && l.hasControllerListener():
		return refuse(names, "controller.listener.names must not contain a value appearing in the 'listeners' configuration when running KRaft with just the broker role")
	}
	listeners, err := Listeners(l.Static, "listeners")
	if name := l.InterBrokerListener(); l.HasRole("broker") && !slices.ContainsFunc(listeners, func(a ListenerAddress) bool { return a.Name == name }) {
		return refuse(l.Of("listeners"), "brokers replicate over the listener "+name+", which is not among these: set inter.broker.listener.name")
	}
	if selector := l.Of("replica.selector.class"); selector.Text != "" && selector.Text != RackAwareSelector {
		return refuse(selector, "Quire loads no Java classes; it has only "+RackAwareSelector)
	}
	return err
}

// RackAwareSelector is the value of replica.selector.class that sends consumers to a replica in their rack.
const RackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
