package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// securityClasses are the classes under org.apache.kafka.common.security whose behaviour Quire has, by option.
var securityClasses = map[string][]string{
	"sasl.server.callback.handler.class": {
		"oauthbearer.OAuthBearerValidatorCallbackHandler", "oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
		"oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler",
		"plain.internals.PlainServerCallbackHandler", "authenticator.SaslServerCallbackHandler",
	},
	"sasl.login.callback.handler.class": {
		"oauthbearer.OAuthBearerLoginCallbackHandler", "oauthbearer.secured.OAuthBearerLoginCallbackHandler",
		"oauthbearer.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler",
	},
	"sasl.client.callback.handler.class": {
		"authenticator.SaslClientCallbackHandler", "kerberos.KerberosClientCallbackHandler", "oauthbearer.internals.OAuthBearerSaslClientCallbackHandler",
	},
	"sasl.login.class":                     {"authenticator.DefaultLogin", "kerberos.KerberosLogin", "oauthbearer.internals.OAuthBearerRefreshingLogin"},
	"sasl.oauthbearer.jwt.retriever.class": {"oauthbearer.ClientCredentialsJwtRetriever", "oauthbearer.FileJwtRetriever", "oauthbearer.JwtBearerJwtRetriever"},
	"sasl.oauthbearer.jwt.validator.class": {"oauthbearer.BrokerJwtValidator"},
	"ssl.engine.factory.class":             {"ssl.DefaultSslEngineFactory", "ssl.CommonNameLoggingSslEngineFactory"},
}

// knowsClass stands in for Java's class path.
func (o *Option) knowsClass(name string) bool {
	short, ok := strings.CutPrefix(name, "org.apache.kafka.common.security.")
	return name == o.Default && !o.NoDefault || ok && slices.Contains(securityClasses[o.Key], short)
}

const assignorPackage = "org.apache.kafka.coordinator.group.assignor."

const deadLetterManager = "org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager"

// builtIns lists the values that Quire implements, for the options that name plug-ins without being of type Class.
var builtIns = map[string][]string{
	"group.consumer.assignors":           {"uniform", "range", assignorPackage + "UniformAssignor", assignorPackage + "RangeAssignor"},
	"group.share.assignors":              {"simple", assignorPackage + "SimpleAssignor"},
	"group.share.persister.class.name":   {"org.apache.kafka.server.share.persister.DefaultStatePersister"},
	"group.share.dlq.manager.class.name": {deadLetterManager},
	"group.streams.assignors":            {"sticky", "org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor"},
	"replica.selector.class":             {RackAwareSelector},
	"security.providers":                 {},
}

// MissingPlugins returns the classes in a setting that Quire lacks although Option.Validate accepts them.
func MissingPlugins(key, value string) []string {
	known, ok := builtIns[key]
	if !ok {
		return nil
	}
	return slices.DeleteFunc(SplitList(value), func(name string) bool { return name == "" || slices.Contains(known, name) })
}

// ignoredPlugins warns of the classes that a node starts without.
func ignoredPlugins(static map[string]string) (warnings []string) {
	for _, key := range slices.Sorted(maps.Keys(builtIns)) {
		for _, class := range MissingPlugins(key, static[key]) {
			warnings = append(warnings, fmt.Sprintf("%s: Quire cannot load the Java plug-in %q, and runs without it", key, class))
		}
	}
	return warnings
}

// AssignorNames replaces the class names of Kafka's consumer assignors with the names that clients use.
func AssignorNames(configured []string) (names []string) {
	for _, name := range configured {
		switch name {
		case assignorPackage + "UniformAssignor":
			name = "uniform"
		case assignorPackage + "RangeAssignor":
			name = "range"
		}
		names = append(names, name)
	}
	return names
}
