package container

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/config"
)

// otherImagesGuards are variables by which Bitnami's and Debezium's images secure a broker or join it to others.
var otherImagesGuards = []struct {
	names  func(string) bool
	remedy string
}{
	{lazy.Matcher(`^KAFKA_(CLIENT_(USERS|PASSWORDS)|(INTER_BROKER|CONTROLLER|BROKER)_(USER|PASSWORD))(_FILE)?$`),
		"no listener uses SASL; give one the protocol SASL_PLAINTEXT or SASL_SSL in KAFKA_LISTENER_SECURITY_PROTOCOL_MAP, or remove the variable"},
	{lazy.Matcher(`^KAFKA_(TLS_(\w+_)?(CLIENT_AUTH|AUTH|TYPE|TRUSTSTORE)|CERTIFICATE_PASSWORD)(_FILE)*$`),
		"it applies to no listener that uses TLS; give one the protocol SSL or SASL_SSL in KAFKA_LISTENER_SECURITY_PROTOCOL_MAP, or remove the variable"},
	{lazy.Matcher(`^KAFKA_INITIAL_CONTROLLERS(_FILE)?$`), "write it as KAFKA_INITIAL_CONTROLLERS"},
	{lazy.Matcher(`^ZOOKEEPER_CONNECT$`),
		"Quire has no ZooKeeper, so several brokers need KAFKA_PROCESS_ROLES and KAFKA_CONTROLLER_QUORUM_VOTERS; then remove it"},
}

// guardOfOtherImage returns what to do about one of otherImagesGuards that has no effect, or "" for another variable.
func guardOfOtherImage(name string) string {
	for _, g := range otherImagesGuards {
		if g.names(name) {
			return g.remedy
		}
	}
	return ""
}

// otherImagesFiles are where other images read a server.properties.
var otherImagesFiles = []string{
	"/opt/bitnami/kafka/config/server.properties", "/opt/bitnami/kafka/config/kraft/server.properties",
	"/kafka/config/server.properties", "/etc/kafka/server.properties", "/etc/kafka/kafka.properties", "/etc/kafka/kraft/server.properties",
	"/opt/kafka/config/kraft/server.properties",
}

// checkGuards refuses whatever would protect data or access in another image, and would be ignored here. keeps I4
func (c *Config) checkGuards(read string) error {
	var all []error
	for _, name := range slices.Sorted(maps.Keys(c.env)) {
		if remedy := c.droppedGuard(name); remedy != "" {
			all = append(all, fmt.Errorf("%q protects data or access, and would be ignored: %s", c.spelling(name), remedy))
		}
	}
	for _, name := range otherImagesFiles {
		if name != read {
			all = append(all, c.CheckUnread(name))
		}
	}
	return errors.Join(append(all, c.checkTruststore())...)
}

// droppedGuard returns what to do about a variable that protects data or access and has no effect, or "".
func (c *Config) droppedGuard(name string) string {
	value := strings.TrimSpace(c.env[name])
	if key, ok := propertyOf(name); value == "" || ok && (config.Recognized(strings.TrimSpace(key)) || isForImage(name, value)) {
		return ""
	}
	name = strings.ToUpper(strings.TrimPrefix(strings.TrimSpace(name), "export "))
	if remedy := guardOfOtherImage(name); remedy != "" && !strings.EqualFold(value, "none") {
		return remedy
	}
	for _, spelling := range []string{name, strings.TrimSuffix(name, "_FILE")} {
		key, _ := propertyOf(strings.NewReplacer(".", "_").Replace(spelling))
		meant := config.GuardMeant(key)
		switch set, ok := c.Properties[meant]; {
		case meant == "" || ok && (set == value || spelling != name):
		case spelling != name:
			return "give the value itself in " + Variable(meant)
		default:
			return "rename it to " + Variable(meant)
		}
	}
	return ""
}

// CheckUnread refuses a properties file that the node does not read, if that has a protection which the node would lack.
func (c *Config) CheckUnread(name string) error {
	file, err := c.readProperties(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	effective := c.Effective()
	for _, key := range slices.Sorted(maps.Keys(file.Values)) {
		if _, set := effective[key]; config.Protects(key) && (!set || c.sources[key] == DefaultFile || c.sources[key] == "") && effective[key] != file.Values[key] {
			return fmt.Errorf("%s sets %s, which protects data or access, but the file is not read: mount it at %s", name, key, MountedFile)
		}
	}
	return nil
}

// checkTruststore refuses to check client certificates against the system's authorities when the container names others.
func (c *Config) checkTruststore() error {
	if c.env["KAFKA_SSL_TRUSTSTORE_FILENAME"] == "" || c.Properties["ssl.truststore.location"] != "" {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(c.Properties)) {
		prefix, ok := strings.CutSuffix(key, "ssl.client.auth")
		if ok && strings.HasPrefix(c.Properties[key], "req") && c.Properties[prefix+"ssl.truststore.location"] == "" {
			return fmt.Errorf("%s asks for client certificates, but KAFKA_SSL_TRUSTSTORE_FILENAME would be ignored: set KAFKA_SSL_TRUSTSTORE_LOCATION", c.Source(key))
		}
	}
	return nil
}
