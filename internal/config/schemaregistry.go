package config

import (
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// RegistryPrefix begins the settings of the console's schema registry.
const RegistryPrefix = "console.schema.registry."

const (
	registryURL      = RegistryPrefix + "url"
	registryUserInfo = RegistryPrefix + "basic.auth.user.info"
)

// registryLogins are the secrets that are sent to the registry.
var registryLogins = []string{registryUserInfo, RegistryPrefix + "bearer.auth.token"}

// RegistryURLs splits the URLs of a schema registry. Its error does not repeat them, since one may hold a password.
func RegistryURLs(text string) (all []string, _ error) {
	for address := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		u, err := url.Parse(strings.TrimSpace(address))
		if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" || u.User != nil || u.RawQuery != "" {
			return nil, errors.New("expected http://HOST:PORT or https://HOST:PORT")
		}
		all = append(all, strings.TrimRight(u.String(), "/"))
	}
	return all, nil
}

// coversRegistry reports whether a login that is set beside the URLs of own may be sent to all of others.
func coversRegistry(own, others string) bool {
	known, ownErr := RegistryURLs(trim(own))
	wanted, err := RegistryURLs(trim(others))
	return ownErr == nil && err == nil && !slices.ContainsFunc(wanted, func(u string) bool { return !slices.Contains(known, u) })
}

// SchemaRegistry returns the settings under RegistryPrefix that apply. A login goes only to the URLs that are set beside it, so whoever
// may alter configs cannot have the secret of server.properties sent elsewhere.
func (l Layers) SchemaRegistry() map[string]string {
	settings := Layers{Static: l.Static}.WithPrefix(RegistryPrefix, "")
	for key, value := range l.WithPrefix(RegistryPrefix, "") {
		if o, ok := Lookup(Broker(), key); ok && o.Mode == ClusterWide { // an unknown key can be stored too
			settings[key] = value
		}
	}
	maps.DeleteFunc(settings, func(key, _ string) bool { return slices.Contains(registryLogins, key) })
	for _, layer := range []map[string]string{l.DynamicBroker, l.DynamicDefault, l.Static} {
		hasLogin := slices.ContainsFunc(registryLogins, func(key string) bool { return layer[key] != "" })
		if hasLogin && coversRegistry(layer[registryURL], settings[registryURL]) {
			for _, key := range registryLogins {
				settings[key] = layer[key]
			}
			break
		}
	}
	return settings
}

// checkRegistry checks a change of the dynamic values of one resource. A stored login cannot be read, so it must not follow a new URL.
func checkRegistry(before, after map[string]string) error {
	refuse := func(key, rule string) error { return &InvalidError{key, "[hidden]", key + ": " + rule} }
	if _, err := RegistryURLs(trim(after[registryURL])); err != nil {
		return refuse(registryURL, err.Error()+"; a login goes into "+registryUserInfo)
	}
	for _, key := range registryLogins {
		switch login := after[key]; {
		case login == "":
		case trim(after[registryURL]) == "":
			return refuse(key, "a login needs "+registryURL+" beside it: set or delete them together")
		case key == registryUserInfo && !strings.Contains(login, ":"):
			return refuse(key, "expected USER:PASSWORD")
		case login == before[key] && !coversRegistry(before[registryURL], after[registryURL]):
			return refuse(key, "the stored login would be sent to a new URL: delete it first, and then set it with that URL")
		}
	}
	return nil
}

// ProtectSchemasKey is the broker setting that protects the topic of the built-in schema registry.
const ProtectSchemasKey = "schema.registry.topic.protection.enable"

// The subject name strategies of Confluent's serializers, by their short names.
const (
	TopicNameStrategy       = "TopicNameStrategy"
	RecordNameStrategy      = "RecordNameStrategy"
	TopicRecordNameStrategy = "TopicRecordNameStrategy"

	strategyPackage = "io.confluent.kafka.serializers.subject."
)

var subjectStrategies = []string{
	TopicNameStrategy, RecordNameStrategy, TopicRecordNameStrategy,
	strategyPackage + TopicNameStrategy, strategyPackage + RecordNameStrategy, strategyPackage + TopicRecordNameStrategy,
}

// ShortStrategy returns the short name of a subject name strategy.
func ShortStrategy(name string) string {
	return strings.TrimPrefix(strings.TrimSpace(name), strategyPackage)
}
