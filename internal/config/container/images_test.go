package container

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestOtherImages(t *testing.T) {
	const (
		sasl   = "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:1,PLAINTEXT://:2 "
		ssl    = "KAFKA_CFG_LISTENERS=SSL://:1 "
		certs  = bitnamiConfigDir + "/certs/kafka."
		volume = "/bitnami/kafka/data/meta.properties"
		plain  = "listener.name.sasl_plaintext.plain.sasl.jaas.config"
	)
	jks := map[string]string{certs + "keystore.jks": "", "/bitnami/kafka/config/certs/kafka.truststore.jks": ""}
	used := map[string]string{volume: "version=1\ncluster.id=stored"}
	for _, q := range []struct {
		env   string
		files map[string]string
		want  []string // parts of the properties, cluster id, users, warnings or error
	}{
		{"KAFKA_CFG_NUM_PARTITIONS=2 KAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH=required", nil, []string{"num.partitions:2", "listener.name.sasl_ssl.ssl.client.auth:required"}},
		{"KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://a:1", nil, []string{" listeners:PLAINTEXT://:9092", "offsets.topic.replication.factor:1"}},
		{"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:1,PLAINTEXT_HOST://b:2", nil, []string{"PLAINTEXT_HOST:PLAINTEXT"}},

		{"KAFKA_CFG_PROCESS_ROLES=broker KAFKA_KRAFT_CLUSTER_ID=new", nil, []string{"id=new"}},
		{"KAFKA_CFG_PROCESS_ROLES=broker KAFKA_KRAFT_CLUSTER_ID=new", used, []string{"id=stored", "KAFKA_KRAFT_CLUSTER_ID is ignored"}},
		{"KAFKA_CFG_PROCESS_ROLES=broker KAFKA_KRAFT_CLUSTER_ID=a CLUSTER_ID=b", nil, []string{"error CLUSTER_ID and KAFKA_KRAFT_CLUSTER_ID contradict"}},
		{"KAFKA_PROCESS_ROLES=broker KAFKA_CLUSTER_ID=new", nil, []string{"id=" + sharedClusterID}},
		{"KAFKA_PROCESS_ROLES=broker", used, []string{"id=stored"}},
		{"KAFKA_PROCESS_ROLES=broker", map[string]string{combinedLogs + "/meta.properties": "version=1\ncluster.id=4L6g3nShT-eMCtK--X86sw"},
			[]string{"id=4L6g", "log.dirs:" + combinedLogs}},

		{"KAFKA_NUM_PARTITIONS=1 KAFKA_CFG_NUM_PARTITIONS=2", nil, []string{"error KAFKA_NUM_PARTITIONS and KAFKA_CFG_NUM_PARTITIONS contradict"}},
		{"KAFKA_NUM_PARTITIONS=1 KAFKA_CFG_NUM_PARTITIONS=2 KAFKA_CREATE_TOPICS=a:x", used, []string{"num.partitions:1", "contradict", "not a positive number"}},
		{"KAFKA_SSL_CLIENT_AUTH=none KAFKA_CFG_SSL_CLIENT_AUTH=required", used, []string{"error KAFKA_SSL_CLIENT_AUTH and"}},
		{"KAFKA_CFG_NODE_ID=1", map[string]string{bitnami.settingsFile: "super.users=User:a"}, []string{"super.users:User:a", "node.id:1"}},
		{"KAFKA_CFG_SUPER_USERS=User:b", map[string]string{bitnami.settingsFile: "super.users=User:a"}, []string{"error KAFKA_CFG_SUPER_USERS and super.users in"}},
		{"KAFKA_ZOOKEEPER_CONNECT=a", map[string]string{volume: "version=0\nbroker.id=1"}, []string{"error /bitnami/kafka/data holds the data of a broker that used ZooKeeper"}},
		{"KAFKA_NODE_ID=1", map[string]string{volume: "version=0\nbroker.id=1", "/bitnami/kafka/data/__cluster_metadata-0/a": ""}, []string{"node.id:1"}},

		// Version 0.2.0 ignored Bitnami's settings, and wrote elsewhere.
		{"KAFKA_CFG_LOG_DIRS=/new", map[string]string{combinedLogs + "/meta.properties": ""}, []string{"error KAFKA_CFG_LOG_DIRS", combinedLogs + " holds"}},
		{"KAFKA_PROCESS_ROLES=broker", map[string]string{bitnami.settingsFile: "log.dir=/new", "/tmp/kafka-logs/meta.properties": ""}, []string{"error ", "/tmp/kafka-logs holds"}},
		{"KAFKA_LOG_DIR=/old KAFKA_CFG_LOG_DIRS=/new", map[string]string{"/old/meta.properties": ""}, []string{"error ", "/old holds"}},
		{"KAFKA_CFG_LOG_DIRS=/new", map[string]string{MountedFile: "log.dirs=/a, /b", "/b/meta.properties": ""}, []string{"error ", "/b holds"}},
		{"KAFKA_CFG_LOG_DIRS=/new", map[string]string{combinedLogs + "/meta.properties": "", "/new/meta.properties": ""}, []string{"log.dirs:/new"}},
		{"KAFKA_LOG_DIRS=/new", map[string]string{combinedLogs + "/meta.properties": ""}, []string{"log.dirs:/new"}},

		{sasl + "KAFKA_CLIENT_USERS=a;b KAFKA_CLIENT_PASSWORDS_FILE=/secret", map[string]string{"/secret": "\ufeff1,2\"\r\n"},
			[]string{plain + ":" + plainModule + ` "user_a"="1" "user_b"="2\"";`, "{SCRAM-SHA-512 a 1}"}},
		{sasl, nil, []string{"error the listener SASL_PLAINTEXT uses SASL", "set KAFKA_CLIENT_PASSWORDS"}},
		{sasl, map[string]string{bitnamiConfigDir + "/kafka_jaas.conf": ""}, []string{"jaas=" + bitnamiConfigDir}},
		{sasl + "KAFKA_CLIENT_USERS=a,b KAFKA_CLIENT_PASSWORDS=hunter2", nil, []string{"error KAFKA_CLIENT_USERS has 2 entries"}},
		{sasl + "KAFKA_CLIENT_PASSWORDS=hunter2 KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN", nil,
			[]string{"error ", "set KAFKA_INTER_BROKER_PASSWORD"}},
		{"KAFKA_CFG_LISTENERS=PLAINTEXT://:1 KAFKA_BROKER_PASSWORD=hunter2", used, []string{`error "KAFKA_BROKER_PASSWORD" protects`}},

		{ssl + "KAFKA_CERTIFICATE_PASSWORD=p", jks, []string{"ssl.client.auth:required", "ssl.keystore.location:" + certs + "keystore.jks", "ssl.truststore.password:p", "location:/bitnami/"}},
		{ssl + "KAFKA_TLS_CLIENT_AUTH=none KAFKA_TLS_SSL_CLIENT_AUTH=requested", jks, []string{" ssl.client.auth:none", "ssl.ssl.client.auth:requested"}},
		{ssl + "KAFKA_TLS_OTHER_CLIENT_AUTH=required", jks, []string{`error "KAFKA_TLS_OTHER_CLIENT_AUTH" protects`}},
		{ssl + "KAFKA_TLS_CLIENT_AUTH=required KAFKA_CFG_SSL_CLIENT_AUTH=none", jks, []string{"error ", "contradict"}},
		{ssl + "KAFKA_TLS_TYPE=PEM", jks, []string{"error ", "there is no kafka.keystore.key"}},
		{ssl + "KAFKA_TLS_TYPE=PEM KAFKA_TLS_TRUSTSTORE_FILE=/ca", map[string]string{certs + "keystore.key": "K\n", certs + "keystore.pem": "C", "/ca": "A"},
			[]string{"ssl.keystore.key:K ", "chain:C", "certificates:A", "ssl.truststore.type:PEM"}},
	} {
		c, err := Load(tree(t, q.files), strings.Fields(q.env))
		got := fmt.Sprint("error ", err)
		if err == nil {
			got = fmt.Sprintf("%v id=%s %v %v jaas=%s", c.Effective(), c.ClusterID, c.Users, c.Warnings, c.JAASFile)
		}
		for _, want := range q.want {
			if !strings.Contains(got, want) || strings.Contains(got, "hunter2") || (err != nil) != strings.HasPrefix(q.want[0], "error ") {
				t.Errorf("%s: want %q in\n%s", q.env, want, got)
			}
		}
	}
}

func TestEditedFileReplacesVariables(t *testing.T) {
	const file = "/etc/kafka/kafka.properties"
	c, err := LoadWith(tree(t, map[string]string{file: "ssl.client.auth=required"}), []string{"KAFKA_NUM_PARTITIONS=2"}, file)
	must.Succeed(t, err)
	if diff := cmp.Diff(map[string]string{"ssl.client.auth": "required"}, c.Properties); diff != "" {
		t.Error(diff)
	}
}

func TestTopics(t *testing.T) {
	got, err := parseTopics("a, b:3\nc::2:compact,delete,d:1:1:retention.ms=5:cleanup.policy=compact")
	must.Succeed(t, err)
	if diff := cmp.Diff([]Topic{{"a", -1, -1, map[string]string{}}, {"b", 3, -1, map[string]string{}}, {"c", -1, 2, map[string]string{"cleanup.policy": "compact,delete"}},
		{"d", 1, 1, map[string]string{"cleanup.policy": "compact", "retention.ms": "5"}}}, got); diff != "" {
		t.Error(diff)
	}
	for _, bad := range []string{"a,a", "a/b", "..", ":1", "a:0", "a:1:40000", "a:1:1:compat", "a:1:1:retention=1", `"a:1"`} {
		if _, err := parseTopics(bad); err == nil {
			t.Errorf("%s is accepted", bad)
		}
	}
}

func FuzzTopics(f *testing.F) {
	f.Add("a:1:1:compact,delete,b::2:retention.ms=1")
	f.Fuzz(func(t *testing.T, text string) {
		topics, _ := parseTopics(text)
		for _, topic := range topics {
			if topic.Name == "" || topic.Partitions == 0 || topic.Replicas == 0 {
				t.Errorf("%+v", topic)
			}
		}
	})
}
