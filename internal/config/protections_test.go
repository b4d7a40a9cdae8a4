package config

import (
	"fmt"
	"strings"
	"testing"
)

func pairsOf(text string) map[string]string {
	p := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		p[key] = value
	}
	return p
}

func TestIgnoredProtections(t *testing.T) {
	const secured = "authorizer.class.name=" + StandardAuthorizer
	for text, want := range map[string]string{
		"KAFKA_SSL_CLIENT_AUTH=required":                                           "error: write it as ssl.client.auth",
		"min.insync.replica=2 min.insync.replicas=1":                               "unknown",
		"authorizer.classname=a":                                                   "error: write it as authorizer.class.name",
		"listener.name.SSL.ssl.client.auth=required":                               "error: write it as listener.name.ssl.ssl.client.auth",
		"rsm.config.encryption.enabled=true remote.log.storage.system.enable=true": "error: have the store encrypt",
		"ssl.trustmanager.algorithm=SunX509":                                       "without effect",
		"security.protocol=SSL":                                                    "unknown",

		secured + " admin.listener=:9644":                                             "admin.metrics.public=true",
		secured + " admin.listener=:9644 admin.metrics.public=false":                  "[]",
		secured + " admin.listener=:9644 admin.metrics.public=true":                   "[]",
		"listeners=SSL://:1 admin.listener=:2 ssl.client.auth=required":               "admin.metrics.public=true",
		"listeners=SSL://:1 admin.listener=:2":                                        "[]",
		"listeners=SSL://:1 admin.listener=:2 admin.users=a:b":                        "error: set admin.ssl.enable=true",
		"listeners=SSL://:1 admin.listener=:2 admin.users=a:b admin.ssl.enable=false": "admin.metrics.public",
		"listeners=SSL://:1 admin.users=a:b":                                          "[]",
		secured:                                                                       "[]",
		"admin.listener=:9644":                                                        "[]",
	} {
		warnings, err := CheckStatic(pairsOf(text))
		want, refused := strings.CutPrefix(want, "error: ")
		if refused != (err != nil) || !strings.Contains(fmt.Sprint(warnings, err), want) {
			t.Errorf("%s: %q, %v; want %s", text, warnings, err, want)
		}
	}
}

func TestSeveralZooKeeperBrokers(t *testing.T) {
	for text, several := range map[string]bool{
		"": false, "broker.id=0": false, "broker.id=2": true, "broker.id=2 process.roles=broker": false,
		"broker.id=1 advertised.listeners=PLAINTEXT://kafka1:1 offsets.topic.replication.factor=1": false,
		"broker.id=1 offsets.topic.replication.factor=2":                                           true,
		"broker.id=0 advertised.listeners=PLAINTEXT://kafka1:1":                                    true,
		"advertised.listeners=PLAINTEXT://kafka-2:1":                                               true,
		"advertised.listeners=PLAINTEXT://10.0.0.2:1":                                              false,
	} {
		if err := CheckZooKeeper(pairsOf(text + " zookeeper.connect=zookeeper:2181")); (err != nil) != several {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestConceal(t *testing.T) {
	static := pairsOf("super.users=hidden allow.everyone.if.no.acl.found=true rlmm.config.remote.log.metadata.topic.min.isr=1 " +
		"listener.name.a.super.users=hidden listener.name.a.oauthbearer.sasl.oauthbearer.token.endpoint.url=hidden listener.name.a.ssl.client.auth=none")
	for _, e := range Conceal(DescribeBroker(Layers{Static: static})) {
		shown := e.Key == "listener.name.a.ssl.client.auth"
		if static[e.Key] != "" && (e.Sensitive == shown || e.Null == shown) || strings.Contains(fmt.Sprint(e.Text, e.Synonyms), "hidden") {
			t.Errorf("%+v", e)
		}
	}
}

func TestInternalTopicDefaultsFollowTheBrokers(t *testing.T) {
	for brokers, want := range []string{"1 1  ", "1 1  ", "2 1  ", "3 2  ", "3 2  "} {
		p := InternalTopicDefaults(pairsOf("share.coordinator.state.topic.replication.factor=1"), brokers)
		if got := strings.Join([]string{p["offsets.topic.replication.factor"], p["transaction.state.log.min.isr"],
			p["share.coordinator.state.topic.replication.factor"], p["share.coordinator.state.topic.min.isr"]}, " "); got != want {
			t.Errorf("%d brokers: got %s, want %s", brokers, got, want)
		}
	}
}

func TestMisspeltDurability(t *testing.T) {
	for text, want := range map[string]string{
		"min.insync.replica=2":                       "[{min.insync.replica min.insync.replicas}]",
		"log.flush.interval.message=1":               "[{log.flush.interval.message log.flush.interval.messages}]",
		"default.replicaton.factor=3":                "[{default.replicaton.factor default.replication.factor}]",
		"min.insync.replica=2 min.insync.replicas=1": "[]",
		"log.flush.interval.ms=1 num.partition=2":    "[]",
	} {
		if got := fmt.Sprint(MisspeltDurability(pairsOf(text))); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
