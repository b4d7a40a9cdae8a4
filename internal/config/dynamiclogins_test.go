package config

import (
	"maps"
	"testing"
)

func TestSASLSettingsStoredByKafka(t *testing.T) {
	const key = "listener.name.sasl.plain.sasl.jaas.config"
	now := Layers{Static: map[string]string{key: "old"}, DynamicBroker: map[string]string{key: "new"}}
	if ignored := now.IgnoredSASL(); !maps.Equal(ignored, now.DynamicBroker) {
		t.Errorf("ignored: %v", ignored)
	}
	next := maps.Clone(now.DynamicBroker)
	next["log.retention.ms"] = "1000"
	if err := CheckDynamic(next, true, now); err != nil {
		t.Errorf("another key cannot be changed: %v", err)
	}
	if next[key] = "newer"; CheckDynamic(next, true, now) == nil {
		t.Error("a change that has no effect was accepted")
	}
}

func TestStoredAccessSettingsMustMatchTheStaticOnes(t *testing.T) {
	const jaas = "listener.name.sasl.plain.sasl.jaas.config"
	t.Setenv("QUIRE_TEST_JAAS", "new")
	for _, c := range []struct {
		key, static, cluster, broker string
		refused                      bool
	}{
		{key: jaas, static: "old", broker: "new", refused: true},
		{key: jaas, static: "new", broker: " new\n"},
		{key: jaas, static: "new", cluster: "old", broker: "new"},
		{key: jaas, static: "new", broker: "${env:QUIRE_TEST_JAAS}"},
		{key: jaas, static: "old", broker: "${env:QUIRE_TEST_JAAS}", refused: true},
		{key: "sasl.enabled.mechanisms", static: "PLAIN,GSSAPI", broker: "GSSAPI", refused: true},
		{key: "listeners", static: "A://:1,B://:2", broker: "A://:1", refused: true},
		{key: "num.recovery.threads.per.data.dir", static: "1", broker: "2"},
	} {
		l := Layers{DynamicBroker: map[string]string{c.key: c.broker}, Static: map[string]string{
			c.key: c.static, "config.providers": "env", "config.providers.env.class": "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
		}}
		if c.cluster != "" {
			l.DynamicDefault = map[string]string{c.key: c.cluster}
		}
		if err := l.CheckStoredAccess(); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
