package connect

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
)

// connectionKeys are the client properties that decide whether a command can connect.
var connectionKeys = []string{
	bootstrapKey, "security.protocol", "sasl.mechanism", "sasl.jaas.config", "sasl.kerberos.service.name",
	"sasl.oauthbearer.token.endpoint.url", "ssl.endpoint.identification.algorithm", "ssl.key.password",
	"ssl.keystore.type", "ssl.keystore.location", "ssl.keystore.password", "ssl.keystore.key", "ssl.keystore.certificate.chain",
	"ssl.truststore.type", "ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.certificates",
}

// librdkafkaKeys maps keys of librdkafka to those that do their work for Java clients and for the commands.
var librdkafkaKeys = map[string]string{
	"sasl.username": "sasl.jaas.config", "sasl.password": "sasl.jaas.config", "sasl.mechanisms": "sasl.mechanism",
	"ssl.ca.location": "ssl.truststore.location", "ssl.certificate.location": "ssl.keystore.location",
	"ssl.key.location": "ssl.keystore.location", "metadata.broker.list": bootstrapKey,
}

// ignoredKeys returns a line for each property that was probably meant as one that is not set. Each begins with a line feed.
func ignoredKeys(props client.Properties) (lines string) {
	for _, key := range slices.Sorted(maps.Keys(props)) {
		if _, known := config.BrokerOption(key); known { // brokers have the clients' ssl.* and sasl.* settings too
			continue
		}
		meant, foreign := librdkafkaKeys[key]
		if !foreign {
			meant = command.Nearest(connectionKeys, strings.ToLower(key))
		}
		switch {
		case meant == "" || (props.Has(meant) && (meant != bootstrapKey || key == meant)): // the address always has a default
		case foreign:
			lines += fmt.Sprintf("\n%s is a property of librdkafka, and is ignored: set %s", key, meant)
		default:
			lines += fmt.Sprintf("\n%s is unknown, and is ignored; did you mean %s?", key, meant)
		}
	}
	return lines
}
