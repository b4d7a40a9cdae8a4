package kubernetes

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/config"
)

const (
	serverFile  = runDir + "/node/server.properties"
	profileFile = runDir + "/pod.properties"
)

// brokerListeners are off in a pod that is only a controller, because it cannot check the clients' logins.
var brokerListeners = []string{"console.listener", "schema.registry.listener", "http.listener"}

// stores are the settings with which a node or a command presents the nodes' certificate.
func (p *pod) stores() map[string]string {
	return map[string]string{
		"ssl.keystore.type": "PEM", "ssl.keystore.location": p.path(keystoreFile),
		"ssl.truststore.type": "PEM", "ssl.truststore.location": p.path(tlsDir, "ca.crt"),
	}
}

// client returns the properties of a connection to the listeners that only nodes use.
func (p *pod) client(addresses []string) client.Properties {
	c := client.Properties{"bootstrap.servers": strings.Join(addresses, ",")}
	if p.TLS {
		c["security.protocol"] = "SSL"
		maps.Copy(c, p.stores())
	}
	return c
}

func (p *pod) brokerClient() client.Properties {
	var addresses []string
	for i := range min(p.Brokers, 3) {
		addresses = append(addresses, p.address(member(i), internalPort))
	}
	return p.client(addresses)
}

// properties returns a node's validated settings. principal is that of the nodes' certificate.
func (p *pod) properties(m member, principal, rack string) (map[string]string, error) {
	v, err := p.listeners(m)
	if err != nil {
		return nil, err
	}
	v["node.id"], v["log.dirs"], v["admin.listener"] = m.String(), p.path(dataDir), ":"+adminPort
	v["controller.quorum.bootstrap.servers"] = strings.Join(p.controllerAddresses(), ",")
	v["node.machine"] = p.getenv("NODE_NAME")
	if rack != "" {
		v["broker.rack"] = rack
	}
	if !m.isBroker() {
		for _, key := range brokerListeners {
			v[key] = ""
		}
	}
	if p.TLS {
		maps.Copy(v, p.stores())
		v["listener.name.controller.ssl.client.auth"], v["listener.name.internal.ssl.client.auth"] = "required", "required"
		v["admin.ssl.enable"], v["admin.users"] = "true", "nobody:"+rand.Text() // so that no other route opens
		if password := p.getenv("METRICS_PASSWORD"); password != "" {
			v["admin.metrics.users"] = "metrics:" + password
		}
		v["super.users"] = strings.Join(append([]string{principal}, p.SuperUsers...), ";User:")
	}
	if p.Users {
		v["sasl.enabled.mechanisms"] = "SCRAM-SHA-512,SCRAM-SHA-256"
		v["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
		for _, listener := range []string{"clients", "external"} {
			if !strings.Contains(v["listeners"], strings.ToUpper(listener)+"://") {
				continue // the node would warn of a setting that it does not read
			}
			for _, mechanism := range []string{"scram-sha-512", "scram-sha-256"} {
				v["listener.name."+listener+"."+mechanism+".sasl.jaas.config"] = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
			}
		}
	}
	var problems []error
	for _, key := range slices.Sorted(maps.Keys(p.Settings)) {
		if _, derived := v[key]; !derived {
			v[key] = fmt.Sprint(p.Settings[key])
		} else if !slices.Contains(brokerListeners, key) {
			problems = append(problems, fmt.Errorf("%s is set by the chart: remove it", key))
		}
	}
	file := serverconfig.File{Properties: config.Properties{Values: v}}
	if err := errors.Join(append(problems, file.Validate().Errors...)...); err != nil {
		return nil, fmt.Errorf("the value config is invalid: %w", err)
	}
	return v, nil
}

// listeners returns a node's roles and the settings of its listeners.
func (p *pod) listeners(m member) (map[string]string, error) {
	var roles, bound, advertised []string
	listen := func(name, port, address string) {
		bound, advertised = append(bound, name+"://:"+port), append(advertised, name+"://"+address)
	}
	if m.isBroker() {
		roles = append(roles, "broker")
		listen("CLIENTS", clientPort, p.address(m, clientPort))
		listen("INTERNAL", internalPort, p.address(m, internalPort))
	}
	if e := p.External; m.isBroker() && e.Host != "" {
		host := strings.NewReplacer("{ordinal}", m.String(), "{nodeIP}", p.getenv("NODE_IP")).Replace(e.Host)
		if host == "" {
			return nil, errors.New("external.host needs the variable NODE_IP")
		}
		if e.PortSteps {
			e.Port += m.ordinal()
		}
		listen("EXTERNAL", externalPort, net.JoinHostPort(host, fmt.Sprint(e.Port)))
	}
	if p.votes(m) {
		roles = append(roles, "controller")
		listen("CONTROLLER", controllerPort, p.address(m, controllerPort))
	}
	if roles == nil {
		return nil, fmt.Errorf("%s is not among the %d controllers: set controllers.replicas", p.podName(m), p.Controllers)
	}
	nodes, clients := "PLAINTEXT", "PLAINTEXT"
	if p.TLS {
		nodes, clients = "SSL", "SSL"
	}
	if p.Users {
		clients = "SASL_" + clients
	}
	return map[string]string{
		"process.roles": strings.Join(roles, ","), "listeners": strings.Join(bound, ","), "advertised.listeners": strings.Join(advertised, ","),
		"listener.security.protocol.map": fmt.Sprintf("CLIENTS:%s,EXTERNAL:%[1]s,INTERNAL:%s,CONTROLLER:%[2]s", clients, nodes),
		"inter.broker.listener.name":     "INTERNAL", "controller.listener.names": "CONTROLLER",
	}, nil
}

// prepare writes the profile of the commands in this pod and, unless it is a Job's, the node's properties. keeps I2
func (p *pod) prepare(ctx context.Context) error {
	principal, err := p.writeKeystore()
	if err == nil {
		err = p.writeProperties(profileFile, p.brokerClient())
	}
	if err != nil || p.getenv("POD_NAME") == "" {
		return err
	}
	m, err := p.self()
	if err != nil {
		return err
	}
	rack, err := p.rack(ctx, m)
	if err != nil {
		return err
	}
	v, err := p.properties(m, principal, rack)
	if err != nil {
		return err
	}
	return p.writeProperties(serverFile, v)
}

func (p *pod) self() (member, error) { return p.memberNamed(p.getenv("POD_NAME")) }

func (p *pod) writeProperties(name string, values map[string]string) error {
	var text []byte
	for _, key := range slices.Sorted(maps.Keys(values)) {
		text = append(text, config.FormatProperty(key, values[key])...)
	}
	return p.write(name, text)
}

func (p *pod) write(name string, text []byte) error {
	if err := vfs.OS().MkdirAll(p.path(name, ".."), 0o700); err != nil {
		return err
	}
	return vfs.WriteFile(vfs.OS(), p.path(name), text)
}

// logFailure reports an error that does not end the command.
func (p *pod) logFailure(what string, err error) {
	if err != nil {
		p.log.Warn(what, "error", err.Error())
	}
}
