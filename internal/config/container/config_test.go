package container

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/testing/must"
)

func tree(t *testing.T, files map[string]string) string {
	root := t.TempDir()
	must.Succeed(t, os.CopyFS(filepath.Dir(root+DefaultFile), os.DirFS("../../../packaging/image")))
	must.Succeed(t, os.MkdirAll(filepath.Dir(root+FinalFile), 0o755))
	for name, text := range files {
		must.Succeed(t, os.MkdirAll(filepath.Dir(root+name), 0o755))
		must.Succeed(t, os.WriteFile(root+name, []byte(text), 0o600))
	}
	return root
}

func TestPropertiesMatchKafkasImage(t *testing.T) {
	data, err := os.ReadFile("testdata/compose.json")
	must.Succeed(t, err)
	var cases map[string]struct {
		Env               []string
		Files, Properties map[string]string
	}
	must.Succeed(t, json.Unmarshal(data, &cases))
	for name, q := range cases {
		t.Run(name, func(t *testing.T) {
			c, err := Load(tree(t, q.Files), q.Env)
			must.Succeed(t, err)
			if diff := cmp.Diff(q.Properties, c.Properties); diff != "" {
				t.Errorf("-Kafka +Quire:\n%s", diff)
			}
			must.Succeed(t, c.Save())
			saved := Config{root: c.root, Properties: map[string]string{}, sources: map[string]string{}}
			must.Succeed(t, saved.addFile(FinalFile))
			if diff := cmp.Diff(c.Effective(), saved.Properties); diff != "" {
				t.Errorf("-effective +saved:\n%s", diff)
			}
			if strings.HasPrefix(name, "edge/") {
				return
			}
			warnings, err := config.CheckStatic(c.Effective())
			must.Succeed(t, err)
			for _, w := range append(warnings, c.Warnings...) {
				// Two examples set this client property, which Kafka's broker ignores too.
				if !strings.HasPrefix(w, "security.protocol:") && !strings.HasPrefix(w, "KAFKA_SECURITY_PROTOCOL ") {
					t.Error(w)
				}
			}
		})
	}
}

func TestEverySettingHasAVariable(t *testing.T) {
	for _, o := range config.Broker() {
		if key, _ := propertyOf(Variable(o.Key)); key != o.Key || isForImage(Variable(o.Key), o.Default) {
			t.Errorf("%s does not set %s", Variable(o.Key), o.Key)
		}
	}
}

func TestDefaults(t *testing.T) {
	root := tree(t, map[string]string{MountedFile: " \n"})
	for variable, want := range map[string][3]string{
		"KAFKA_HEAP_OPTS=-Xmx1g":                 {"PLAINTEXT://:9092,CONTROLLER://:9093", "PLAINTEXT://localhost:9092", "/tmp/kraft-combined-logs"},
		"KAFKA_NUM_PARTITIONS=3":                 {"PLAINTEXT://:9092", "PLAINTEXT://localhost:9092", "/tmp/kraft-combined-logs"},
		"KAFKA_LOG_DIR=/a":                       {"PLAINTEXT://:9092", "PLAINTEXT://localhost:9092", ""},
		"KAFKA_PROCESS_ROLES=broker":             {"PLAINTEXT://:9092", "", "/tmp/kafka-logs"},
		"KAFKA_ADVERTISED_LISTENERS=A://[::1]:1": {"A://0.0.0.0:1", "A://[::1]:1", "/tmp/kraft-combined-logs"},
	} {
		c, err := Load(root, []string{variable})
		must.Succeed(t, err)
		if p := c.Effective(); want != [3]string{p["listeners"], p["advertised.listeners"], p["log.dirs"]} {
			t.Errorf("%s: got %v, want %v", variable, p, want)
		}
	}
}

func TestMessages(t *testing.T) {
	root := tree(t, nil)
	for variable, want := range map[string]string{
		"KAFKA_NUM_PARTITION=hunter2":                         "KAFKA_NUM_PARTITION is ignored: there is no such setting; did you mean KAFKA_NUM_PARTITIONS?",
		"KAFKA_CONFLUENT_BALANCER_TOPIC_REPLICATION_FACTOR=1": "only Confluent Platform",
		"KAFKA_REST_HOST_NAME=a":                              "no REST proxy",
		"KAFKA_REST_SERVICE_HOST=192.0.2.1":                   "",
		"JMX_PORT=1":                                          "no JMX",
		"KAFKA_CFG_NODEID=1":                                  "did you mean KAFKA_NODE_ID?",
		"KAFKA_CLUSTER_ID=a":                                  "did you mean CLUSTER_ID?",
		"KAFKA_RETENTION_MS=1":                                "did you mean KAFKA_LOG_RETENTION_MS?",
		"KAFKA_SSL_KEYSTORE_FILE_NAME=a":                      "did you mean KAFKA_SSL_KEYSTORE_FILENAME?",
		"KAFKA_XYZZY=1":                                       "remove it",
		"KAFKA_JMX_PORT=1":                                    "no JMX",
		"KAFKA_LOG_DIRS=/a,\n/b":                              "several lines",
		`KAFKA_SSL_KEY_PASSWORD="hunter2"`:                    "quotes are part of the value",
		`KAFKA_SSL_KEY_PASSWORD=\uhunter2`:                    "KAFKA_SSL_KEY_PASSWORD: line 1: malformed",
		"KAFKA_SSL_KEY_CREDENTIALS=hunter2":                   "KAFKA_SSL_KEY_CREDENTIALS must name a readable file in /etc/kafka/secrets/",
		"KAFKA_SSL_TRUSTSTORE_FILENAME=a":                     "ignored unless KAFKA_SSL_CLIENT_AUTH",
		"KAFKA_ADVERTISED_PORT=9092":                          "KAFKA_ADVERTISED_PORT is ignored",
		"KAFKA_PORT=9092":                                     "KAFKA_PORT is ignored",
		"KAFKA_PORT=tcp://192.0.2.1:9092":                     "",
		"KAFKA_UI_SERVICE_PORT_HTTP=80":                       "",
		"KAFKA_PORT_9092_TCP_PORT=9092":                       "",
		"KAFKA_PORT_9092_TCP_ADDR=192.0.2.1":                  "",
		"KAFKA_HEADLESS_SERVICE_HOST=192.0.2.1":               "",
	} {
		var got string
		if c, err := Load(root, []string{"KAFKA_ADVERTISED_LISTENERS=SSL://a:1", variable}); err != nil {
			got = err.Error()
		} else {
			got = strings.Join(c.Warnings, "\n")
		}
		if !strings.Contains(got, want) || want == "" && got != "" || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %q, want %q", variable, got, want)
		}
	}
}

func TestFilesFromWindows(t *testing.T) {
	root := tree(t, map[string]string{MountedFile: "\ufeffnode.id=4\r\n", secretsDir + "key": "\ufeffsecret\r\n"})
	c, err := Load(root, []string{"CLUSTER_ID=abc\r", "KAFKA_ADVERTISED_LISTENERS=SSL://a:1\r", "KAFKA_SSL_KEY_CREDENTIALS=key\r"})
	must.Succeed(t, err)
	if c.ClusterID != "abc" || c.Properties["node.id"] != "4" || c.Properties["ssl.key.password"] != "secret" {
		t.Errorf("%q %q", c.ClusterID, c.Properties)
	}
}
