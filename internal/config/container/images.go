package container

import (
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
)

// An image holds the rules of a Kafka image. The rules of all images apply at once, except for those below marked.
type image struct {
	settingsFile string   // a server.properties that the user may mount
	dataDirs     []string // default log directories
	// prefix begins the variables that are settings, if it is not KAFKA_.
	prefix string
	// aliases are other names of variables.
	aliases map[string]string
	// fromFile matches the variables whose value NAME_FILE can supply.
	fromFile func(string) bool
	// ignored matches variables without effect here. They get one warning, which ends with whyIgnored, or none if that is "".
	ignored    func(string) bool
	whyIgnored string

	// marked reports whether a container was written for this image and no other. Only then do its defaults apply.
	marked   func(env map[string]string) bool
	defaults map[string]string // by variable
}

var images = []*image{apache, confluent, confluentLocal, bitnami}

var apache = &image{
	settingsFile: MountedFile,
	ignored:      lazy.Matcher(`^(KAFKA_)?JMX_PORT$`),
	whyIgnored:   "Quire has no JMX; set KAFKA_ADMIN_LISTENER=:9644 for Prometheus metrics",
}

// confluent is confluentinc/cp-kafka.
var confluent = &image{
	dataDirs:   []string{DataVolume},
	ignored:    lazy.Matcher(`^(KAFKA_)?CONFLUENT_|^KAFKA_SCHEMA_REGISTRY_URL$`),
	whyIgnored: "only Confluent Platform has such settings, and Apache Kafka ignores them too",
}

var confluentLocal = &image{
	dataDirs:   []string{combinedLogs},
	ignored:    lazy.Matcher(`^KAFKA_REST_`),
	whyIgnored: "the image has no REST proxy; run one in a container of its own",
	marked: func(env map[string]string) bool { // no other image knows this listener's protocol
		return env["KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"] == "" && strings.Contains(env["KAFKA_LISTENERS"]+env["KAFKA_ADVERTISED_LISTENERS"], "PLAINTEXT_HOST://")
	},
	defaults: map[string]string{
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
		"KAFKA_ADVERTISED_LISTENERS":           "PLAINTEXT://localhost:29092,PLAINTEXT_HOST://localhost:9092",
	},
}

var bitnami = &image{
	settingsFile: "/bitnami/kafka/config/server.properties",
	dataDirs:     []string{"/bitnami/kafka/data"},
	prefix:       "KAFKA_CFG_",
	aliases: map[string]string{
		"KAFKA_KRAFT_CLUSTER_ID": "KAFKA_CLUSTER_ID",
		"KAFKA_BROKER_USER":      "KAFKA_CLIENT_USERS",
		"KAFKA_BROKER_PASSWORD":  "KAFKA_CLIENT_PASSWORDS",
		"KAFKA_CLIENT_LISTENER":  "KAFKA_CLIENT_LISTENER_NAME",
	},
	fromFile: lazy.Matcher(`^KAFKA_((KRAFT_)?CLUSTER_ID|INITIAL_CONTROLLERS|CFG_SASL_ENABLED_MECHANISMS|` +
		`CLIENT_(USERS|PASSWORDS|LISTENER_NAME)|` +
		`(INTER_BROKER|CONTROLLER)_(USER|PASSWORD)|CERTIFICATE_PASSWORD|TLS_(TRUSTSTORE_FILE|TYPE|CLIENT_AUTH))$`),
	// The start script evaluates the commands.
	ignored: lazy.Matcher(`^KAFKA_(ENABLE_KRAFT|CLIENT_(LISTENER_NAME|SASL_MECHANISM)|` +
		`(NODE_ID|BROKER_ID|CONTROLLER_QUORUM_VOTERS)_COMMAND)$`),
	marked: func(env map[string]string) bool {
		return env["KAFKA_CFG_PROCESS_ROLES"]+env["KAFKA_CFG_ZOOKEEPER_CONNECT"]+env["KAFKA_CFG_LISTENERS"]+env["KAFKA_CFG_ADVERTISED_LISTENERS"] != "" &&
			env["KAFKA_PROCESS_ROLES"] == ""
	},
	defaults: map[string]string{
		"KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR":         "1",
		"KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR": "1",
		"KAFKA_TRANSACTION_STATE_LOG_MIN_ISR":            "1",
	},
}

// ignoredBy returns the image whose variable has no effect here, or nil.
func ignoredBy(name string) *image {
	for _, i := range images {
		if i.ignored(name) {
			return i
		}
	}
	return nil
}
