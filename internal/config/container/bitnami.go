package container

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/config"
)

const (
	bitnamiConfigDir = "/opt/bitnami/kafka/config"
	plainModule      = "org.apache.kafka.common.security.plain.PlainLoginModule required"
	scramModule      = "org.apache.kafka.common.security.scram.ScramLoginModule required"
)

// A User is a login. Mechanism is set for one that a new cluster stores.
type User struct{ Mechanism, Name, Password string }

// A Voter is a controller of a new dynamic quorum.
type Voter struct {
	ID              int32
	Host, Directory string
	Port            uint16
}

// bitnamiFile returns the path of a file that the user has mounted in one of Bitnami's two configuration directories, or "".
func (c *Config) bitnamiFile(name string) string {
	for _, dir := range []string{"/bitnami/kafka/config/", bitnamiConfigDir + "/"} {
		if _, err := os.Stat(filepath.Join(c.root, dir, name)); err == nil || c.preview.mayHave(dir+name) {
			return dir + name
		}
	}
	return ""
}

// advertisesOwnName reports whether the default is Bitnami's PLAINTEXT://:9092, and not the localhost of apache/kafka. Files for other
// images often have ALLOW_PLAINTEXT_LISTENER too, so it does not mark the image, but those all name their advertised listeners.
func (c *Config) advertisesOwnName() bool {
	return c.image == bitnami || c.env["ALLOW_PLAINTEXT_LISTENER"] != ""
}

// fill sets a property that the user has not set.
func (c *Config) fill(key, value, source string) {
	if c.Properties[key] == "" && value != "" {
		c.Properties[key], c.sources[key] = value, source
	}
}

// takeBitnami removes the variables that are not settings, and returns those that secure listeners.
func (c *Config) takeBitnami() (security map[string]string, err error) {
	security = map[string]string{}
	for name := range c.env {
		if guardOfOtherImage(name) != "" {
			security[name] = c.take(name)
		}
	}
	if c.image != bitnami { // apache/kafka ignores KAFKA_CLUSTER_ID
		return security, nil
	}
	if _, set := c.env["KAFKA_CLUSTER_ID"]; set {
		err = c.rename("KAFKA_CLUSTER_ID", "CLUSTER_ID")
	}
	c.idIsForNew = c.env["CLUSTER_ID"] == "" || c.origins["CLUSTER_ID"] != ""
	c.MustBeFormatted = slices.Contains([]string{"true", "yes", "1"}, strings.ToLower(c.take("KAFKA_SKIP_KRAFT_STORAGE_INIT")))
	return security, err
}

// secureAsBitnami turns Bitnami's variables for logins, TLS and the first voters into properties. Those that it has no use for
// go back to c.env, where checkGuards finds them. keeps I4
func (c *Config) secureAsBitnami(security map[string]string) error {
	l := config.Layers{Static: config.Complete(c.Effective())}
	listeners, err := config.Listeners(l.Static, "listeners")
	if err != nil { // the node reports it, and does not start
		return nil
	}
	var sasl, tls []string
	for _, name := range append(names(listeners), l.ControllerListener()) {
		if protocol := l.Protocol(name); !slices.Contains(sasl, name) && strings.HasPrefix(protocol, "SASL_") {
			sasl = append(sasl, name)
		}
		if strings.HasSuffix(l.Protocol(name), "SSL") {
			tls = append(tls, name)
		}
	}
	given := func(pattern string) bool {
		return slices.ContainsFunc(slices.Collect(maps.Keys(security)), regexp.MustCompile(pattern).MatchString)
	}
	take := func(name string) string {
		defer delete(security, name)
		return security[name]
	}
	c.client = map[string]string{}
	if name := strings.ToUpper(cmp.Or(c.env["KAFKA_CLIENT_LISTENER_NAME"], "CLIENT")); slices.Contains(names(listeners), name) {
		c.client["security.protocol"] = l.Protocol(name)
	}
	err = c.readVoters(take("KAFKA_INITIAL_CONTROLLERS"))
	if len(sasl) > 0 && (c.image == bitnami || given("_(USER|PASSWORD)")) {
		err = errors.Join(err, c.addLogins(l, sasl, take))
	}
	if len(tls) > 0 && (c.image == bitnami || given("_(TLS|CERTIFICATE)_")) {
		err = errors.Join(err, c.addTLS(tls, take))
	}
	maps.Copy(c.env, security)
	return err
}

func names(listeners []config.ListenerAddress) (all []string) {
	for _, l := range listeners {
		all = append(all, l.Name)
	}
	return all
}

var initialController = lazy.Regexp(`^(\d{1,9})@(\[[^]]+]|[^:]+):(\d+):([\w-]{22})$`)

func (c *Config) readVoters(text string) error {
	if text != "" && c.Properties["controller.quorum.voters"] != "" {
		return c.contradiction(c.Source("controller.quorum.voters"), "KAFKA_INITIAL_CONTROLLERS", true)
	}
	for i, item := range splitList(text) {
		bad := fmt.Errorf("KAFKA_INITIAL_CONTROLLERS: entry %d must be ID@HOST:PORT:DIRECTORY_ID, with an id of its own", i+1)
		m := initialController().FindStringSubmatch(item)
		if m == nil {
			return bad
		}
		id, _ := strconv.Atoi(m[1]) // matched above
		port, err := strconv.ParseUint(m[3], 10, 16)
		if err != nil || slices.ContainsFunc(c.Voters, func(v Voter) bool { return v.ID == int32(id) }) {
			return bad
		}
		c.Voters = append(c.Voters, Voter{ID: int32(id), Host: strings.Trim(m[2], "[]"), Port: uint16(port), Directory: m[4]})
	}
	return nil
}

func splitList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(",; \t\r\n", r) })
}

var jaasEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

func jaasOption(name, value string) string {
	return " " + name + `="` + jaasEscapes.Replace(value) + `"`
}

func (u User) jaas() string {
	return jaasOption("username", u.Name) + jaasOption("password", u.Password)
}

// addLogins gives each SASL listener its users. Unlike Bitnami's image it has no default password, which everybody would know.
func (c *Config) addLogins(l config.Layers, listeners []string, take func(string) string) error {
	users, passwords := splitList(take("KAFKA_CLIENT_USERS")), splitList(take("KAFKA_CLIENT_PASSWORDS"))
	if len(users) == 0 && len(passwords) == 1 {
		users = []string{"user"}
	}
	if len(users) != len(passwords) {
		return fmt.Errorf("KAFKA_CLIENT_USERS has %d entries and KAFKA_CLIENT_PASSWORDS has %d: give each user a password", len(users), len(passwords))
	}
	var clients []User
	for i := range users {
		clients = append(clients, User{Name: users[i], Password: passwords[i]})
	}
	broker := User{Name: cmp.Or(take("KAFKA_INTER_BROKER_USER"), "user"), Password: take("KAFKA_INTER_BROKER_PASSWORD")}
	controller := User{Name: cmp.Or(take("KAFKA_CONTROLLER_USER"), "controller_user"), Password: take("KAFKA_CONTROLLER_PASSWORD")}
	c.JAASFile = c.bitnamiFile("kafka_jaas.conf")
	ownLogins := c.JAASFile != "" || strings.Contains(c.env["KAFKA_OPTS"], "java.security.auth.login.config")
	if c.image == bitnami {
		c.fill("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "")
	}
	for _, name := range listeners {
		prefix := config.ListenerPrefix(name)
		accepted, variable := clients, "KAFKA_CLIENT_PASSWORDS"
		var own User // what this node logs in with
		switch name {
		case l.ControllerListener():
			own, variable = controller, "KAFKA_CONTROLLER_PASSWORD"
			accepted, own.Mechanism = nil, c.Properties["sasl.mechanism.controller.protocol"]
			c.fill(prefix+"sasl.enabled.mechanisms", own.Mechanism, "")
		case l.InterBrokerListener():
			own, variable = broker, "KAFKA_INTER_BROKER_PASSWORD"
			own.Mechanism = c.Properties["sasl.mechanism.inter.broker.protocol"]
		}
		if own.Password != "" {
			accepted = append(slices.Clone(accepted), own)
		}
		for _, mechanism := range splitList(cmp.Or(c.Properties[prefix+"sasl.enabled.mechanisms"], c.Properties["sasl.enabled.mechanisms"])) {
			key, scram := prefix+strings.ToLower(mechanism)+".sasl.jaas.config", strings.HasPrefix(mechanism, "SCRAM-")
			if scram {
				if err := c.storeUsers(mechanism, accepted); err != nil {
					return err
				}
			}
			lacksOwn := own.Mechanism == mechanism && own.Password == ""
			switch {
			case !scram && mechanism != "PLAIN", c.Properties[key] != "", ownLogins && (len(accepted) == 0 || lacksOwn):
			case lacksOwn || len(accepted) == 0 && !scram:
				return fmt.Errorf("the listener %s uses SASL, and the image has no default password: set %s", name, variable)
			default:
				c.fill(key, loginModule(scram, own, accepted), variable)
			}
		}
	}
	if len(clients) > 0 && strings.HasPrefix(c.client["security.protocol"], "SASL_") {
		mechanism := cmp.Or(c.env["KAFKA_CLIENT_SASL_MECHANISM"], slices.Max(append(splitList(c.Properties["sasl.enabled.mechanisms"]), "PLAIN")))
		c.client["sasl.mechanism"], c.client["sasl.jaas.config"] = mechanism, loginModule(mechanism != "PLAIN", clients[0], nil)
	}
	return nil
}

func loginModule(scram bool, own User, accepted []User) string {
	text := plainModule
	if scram {
		text, accepted = scramModule, nil
	}
	if own.Password != "" {
		text += own.jaas()
	}
	for _, u := range accepted {
		text += jaasOption(`"user_`+jaasEscapes.Replace(u.Name)+`"`, u.Password)
	}
	return text + ";"
}

func (c *Config) storeUsers(mechanism string, users []User) error {
	for _, u := range users {
		u.Mechanism = mechanism
		if i := slices.IndexFunc(c.Users, func(other User) bool { return other.Mechanism == mechanism && other.Name == u.Name }); i < 0 {
			c.Users = append(c.Users, u)
		} else if c.Users[i] != u {
			return fmt.Errorf("the user %q has two passwords: give KAFKA_CLIENT_USERS, KAFKA_INTER_BROKER_USER and KAFKA_CONTROLLER_USER different names", u.Name)
		}
	}
	return nil
}

// addTLS finds the keys and certificates. As in Bitnami's image, clients need a certificate unless a variable says otherwise.
func (c *Config) addTLS(listeners []string, take func(string) string) error {
	kind, password := strings.ToUpper(cmp.Or(take("KAFKA_TLS_TYPE"), "JKS")), take("KAFKA_CERTIFICATE_PASSWORD")
	if kind != "JKS" && kind != "PEM" {
		return errors.New("KAFKA_TLS_TYPE must be JKS or PEM")
	}
	clientAuth := take("KAFKA_TLS_CLIENT_AUTH")
	if set := c.Properties["ssl.client.auth"]; set != "" && clientAuth != "" && set != clientAuth {
		return c.contradiction(c.Source("ssl.client.auth"), "KAFKA_TLS_CLIENT_AUTH", true)
	}
	c.fill("ssl.client.auth", cmp.Or(clientAuth, "required"), "KAFKA_TLS_CLIENT_AUTH")
	for _, name := range listeners {
		variable, key := "KAFKA_TLS_"+name+"_CLIENT_AUTH", config.ListenerPrefix(name)+"ssl.client.auth"
		value := take(variable)
		if c.fill(key, value, variable); value != "" && c.Properties[key] != value {
			return c.contradiction(c.Source(key), variable, true)
		}
	}
	truststore := take("KAFKA_TLS_TRUSTSTORE_FILE")
	type file struct{ store, key, name, path string }
	files := map[string][]file{
		"JKS": {{"keystore", "location", "kafka.keystore.jks", ""}, {"truststore", "location", "kafka.truststore.jks", truststore}},
		"PEM": {{"keystore", "key", "kafka.keystore.key", ""}, {"keystore", "certificate.chain", "kafka.keystore.pem", ""},
			{"truststore", "certificates", "kafka.truststore.pem", truststore}},
	}[kind]
	for _, f := range files {
		prefix := "ssl." + f.store + "."
		if c.Properties[prefix+"location"]+c.Properties[prefix+f.key] != "" {
			continue
		}
		value := cmp.Or(f.path, c.bitnamiFile("certs/"+f.name))
		if value == "" {
			return fmt.Errorf("a listener uses TLS, but there is no %s: mount it in %s/certs, or change KAFKA_TLS_TYPE", f.name, bitnamiConfigDir)
		}
		content, err := c.readFile(value, storeBytesMax)
		if err != nil {
			return fmt.Errorf("%s: %w", value, err)
		}
		if kind == "PEM" {
			if value, err = asText(content); err != nil {
				return fmt.Errorf("%s: %w", f.name, err)
			}
		} else {
			c.fill(prefix+"password", password, "KAFKA_CERTIFICATE_PASSWORD")
		}
		c.fill(prefix+f.key, value, f.name)
		c.fill(prefix+"type", kind, "KAFKA_TLS_TYPE")
	}
	c.fill("ssl.key.password", password, "KAFKA_CERTIFICATE_PASSWORD")
	for key, value := range c.Properties {
		if strings.HasPrefix(key, "ssl.key") || strings.HasPrefix(key, "ssl.truststore.") {
			c.client[key] = value
		}
	}
	return nil
}

// SaveClientFiles writes the producer.properties and consumer.properties that Bitnami's users give to Kafka's tools.
// It keeps files that the user has mounted.
func (c *Config) SaveClientFiles() error {
	if c.image != bitnami {
		return nil
	}
	var all []error
	for _, name := range []string{"producer.properties", "consumer.properties"} {
		name = bitnamiConfigDir + "/" + name
		if _, mounted := c.mounts[name]; !mounted && !c.mounts[bitnamiConfigDir] {
			all = append(all, c.save(name, c.client))
		}
	}
	return errors.Join(all...)
}
