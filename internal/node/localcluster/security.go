package localcluster

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/certgen"
)

const (
	// nodeUser is the SASL user of the nodes among themselves.
	nodeUser            = "quire-node"
	certificateLifetime = 10 * 365 * 24 * time.Hour // a test may let years pass on a fake clock
)

// security holds the settings that follow from an Access.
type security struct {
	Access
	protocol   string // of the clients' listeners; also the name of the one on loopback
	mechanism  string // that the settings for clients name
	properties map[string]string
	authority  string // the PEM certificate that clients trust; empty without TLS
	// separatesNodes gives the brokers a listener among themselves, so that they need nothing that clients need.
	separatesNodes bool
	nodesLogIn     bool // as nodeUser, so that an authorizer tells them from clients
	anonymous      User // from anonymousLogin, where it is needed
}

// listenerKeys are the settings that an Access takes over.
var listenerKeys = []string{
	"listener.security.protocol.map", "advertised.listeners", "inter.broker.listener.name", "security.inter.broker.protocol",
}

// newSecurity takes the settings that the caller has given, which may secure the cluster without an Access.
func newSecurity(a Access, nodes int, given map[string]string) (*security, error) {
	if err := a.Check(); err != nil {
		return nil, err
	}
	s := &security{Access: a, protocol: "PLAINTEXT", properties: map[string]string{}}
	authorizes := a.ACLs != nil || given["authorizer.class.name"] != ""
	lockedOut := nodes > 1 && authorizes && anonymousControllers(given)
	if a.IsZero() && !lockedOut {
		return s, nil
	}
	for _, key := range listenerKeys {
		switch _, set := given[key]; {
		case set && a.IsZero():
			return nil, errors.New("the authorizer would refuse the nodes themselves: add User:ANONYMOUS to super.users, " +
				"or use the options for users and ACLs in place of " + key)
		case set:
			return nil, fmt.Errorf("the setting %s cannot be combined with users, TLS, ACLs or a container host, which set it", key)
		}
	}
	s.separatesNodes, s.nodesLogIn = true, authorizes
	if a.ACLs != nil {
		s.properties["authorizer.class.name"] = config.StandardAuthorizer
	}
	if a.TLS {
		s.protocol = "SSL"
		if err := s.issueCertificate(); err != nil {
			return nil, err
		}
	}
	if len(a.Users) > 0 {
		s.requireLogins(given["sasl.enabled.mechanisms"])
	}
	s.connectNodes()
	return s, nil
}

// anonymousControllers reports whether the nodes would reach each other as a principal that is no super user.
func anonymousControllers(given map[string]string) bool {
	protocols, mapped := given["listener.security.protocol.map"]
	plaintext := !mapped || strings.Contains(strings.ToUpper(protocols), "CONTROLLER:PLAINTEXT")
	return plaintext && !strings.Contains(given["super.users"], auth.Anonymous.String())
}

func (s *security) issueCertificate() error {
	authority, err := certgen.NewAuthority("Quire test authority", certificateLifetime)
	if err != nil {
		return err
	}
	hosts := []string{loopback, "localhost"}
	if s.ContainerHost != "" {
		hosts = append(hosts, s.ContainerHost)
	}
	broker, err := authority.Issue("broker", certificateLifetime, hosts...)
	if err != nil {
		return err
	}
	s.authority = authority.CertPEM
	s.properties["ssl.keystore.type"] = "PEM"
	s.properties["ssl.keystore.key"], s.properties["ssl.keystore.certificate.chain"] = broker.KeyPEM, broker.CertPEM
	return nil
}

// requireLogins makes the clients' listeners ask for one of these mechanisms, by default PLAIN or SCRAM.
func (s *security) requireLogins(mechanisms string) {
	mechanisms = cmp.Or(mechanisms, "PLAIN,"+auth.ScramSHA256.Name+","+auth.ScramSHA512.Name)
	s.protocol, s.mechanism = "SASL_"+s.protocol, "PLAIN"
	s.properties["sasl.enabled.mechanisms"] = mechanisms
	first, _, _ := strings.Cut(mechanisms, ",")
	if hash := manage.ScramHash(strings.TrimSpace(first)); hash != nil {
		s.mechanism = hash.Name
	}
	if !strings.Contains(mechanisms, "PLAIN") {
		return
	}
	s.acceptPasswords(s.protocol, "", s.Users)
	if s.ContainerHost != "" {
		s.acceptPasswords("CONTAINER", "", s.Users)
	}
}

// connectNodes sets up the listeners between the nodes.
func (s *security) connectNodes() {
	between := "PLAINTEXT"
	if s.nodesLogIn {
		between = "SASL_PLAINTEXT"
		self := User{Name: nodeUser, Password: rand.Text()}
		for _, listener := range []string{"INTERNAL", "CONTROLLER"} {
			s.properties[config.ListenerPrefix(listener)+"sasl.enabled.mechanisms"] = "PLAIN"
			s.acceptPasswords(listener, loginOptions(self), []User{self})
		}
		if len(s.Users) == 0 {
			s.anonymous = anonymousLogin()
			s.acceptPasswords("INTERNAL", loginOptions(self), []User{self, s.anonymous})
		}
		s.properties["sasl.mechanism.inter.broker.protocol"], s.properties["sasl.mechanism.controller.protocol"] = "PLAIN", "PLAIN"
	}
	s.properties["inter.broker.listener.name"] = "INTERNAL"
	protocols := []string{s.protocol + ":" + s.protocol, "CONTAINER:" + s.protocol, "INTERNAL:" + between, "CONTROLLER:" + between}
	s.properties["listener.security.protocol.map"] = strings.Join(protocols, ",")
}

// acceptPasswords gives a listener its PLAIN users. options are further JAAS options.
func (s *security) acceptPasswords(listener, options string, users []User) {
	for _, u := range users {
		options += fmt.Sprintf(" %s=%s", jaasQuote("user_"+u.Name), jaasQuote(u.Password))
	}
	s.properties[config.ListenerPrefix(listener)+"plain.sasl.jaas.config"] = loginModule("PLAIN", options)
}

func loginModule(mechanism, options string) string {
	class := "scram.ScramLoginModule"
	if mechanism == "PLAIN" {
		class = "plain.PlainLoginModule"
	}
	return "org.apache.kafka.common.security." + class + " required" + options + ";"
}

func loginOptions(u User) string {
	return fmt.Sprintf(" username=%s password=%s", jaasQuote(u.Name), jaasQuote(u.Password))
}

var jaasEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)

func jaasQuote(text string) string { return `"` + jaasEscapes.Replace(text) + `"` }

// listeners returns the settings that name a node's ports. keeps I4
func (s *security) listeners(m *member) map[string]string {
	shared := fmt.Sprintf("%s://%s,CONTROLLER://%s", s.protocol, m.client, m.controller)
	if m.internal != nil {
		shared += ",INTERNAL://" + m.internal.String()
	}
	if m.container == nil {
		return map[string]string{"listeners": shared}
	}
	return map[string]string{
		"listeners":            shared + ",CONTAINER://" + m.container.String(),
		"advertised.listeners": shared + ",CONTAINER://" + m.container.at(s.ContainerHost),
	}
}

// addSuperUsers lets the cluster's own requests, and those between the nodes, pass an authorizer. keeps I3
func (s *security) addSuperUsers(properties map[string]string, hasFiles bool) {
	if properties["authorizer.class.name"] == "" {
		return
	}
	users := properties["super.users"] + ";" + ownPrincipal.String()
	if hasFiles {
		users += ";User:" + AdminUser
	}
	if s.nodesLogIn {
		users += ";User:" + nodeUser
	}
	properties["super.users"] = strings.TrimPrefix(users, ";")
}
