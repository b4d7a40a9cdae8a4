package cli_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/quiretest"
)

// expect runs a command and checks its exit code and a part of its output, with runs of spaces collapsed.
func expect(t *testing.T, code int, part string, args ...string) {
	t.Helper()
	var out clitest.LockedBuffer
	got := cli.Main(append([]string{"quire"}, args...), strings.NewReader(""), &out, &out)
	if got != code || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), part) {
		t.Errorf("%v: exit code %d, want %d and %q:\n%s", args, got, code, part, out.String())
	}
}

const (
	envProvider = "org.apache.kafka.common.config.provider.EnvVarConfigProvider"
	plainLogin  = "org.apache.kafka.common.security.plain.PlainLoginModule required "
)

func TestConfigCheckAndServeAgree(t *testing.T) {
	base := "admin.listener=\nlisteners=PLAINTEXT://127.0.0.1:0\nlog.dirs=" + t.TempDir() + "\n"
	for text, cause := range map[string]string{
		"log.dirs=":            "must not be empty",
		"log.dirs=a,":          "must not be empty",
		"log.dirs=a,./a":       "Duplicate log directory",
		"log.dirs=${env:DATA}": "config.providers does not list env",
		"config.providers=v\nconfig.providers.v.class=Vault":                    "the config provider must be",
		"controller.quorum.voters=7@127.0.0.1:0":                                "voters",
		"\u00a0log.retention.ms=-1":                                             "invisible",
		"remote.log.storage.system.enable=true":                                 "remote.log.storage.url",
		"listeners=PLAINTEXT://127.0.0.1:22001\nadmin.listener=localhost:22001": "both use port",
	} {
		file := clitest.File(t, "file", base+text)
		if expect(t, 1, cause, "config", "check", file); !t.Failed() {
			expect(t, 1, cause, "serve", file)
		}
	}
	for text, warning := range map[string]string{
		"num.partitions=1\nnum.partitions=2":        "on line 4 and again on line 5",
		"broker.rack=a # north":                     "part of the value",
		`log.dirs=C:\kafka\data`:                    "a single backslash",
		`log.dirs=C:\temp`:                          "a single backslash",
		"log.dirs=/a, ~/b":                          "not expanded",
		"listener.name.PLAINTEXT.max.connections=1": "lower case",
		"offsets.topic.replication.factor=3":        "consumer groups hang",
	} {
		expect(t, 0, warning, "config", "check", clitest.File(t, "file", base+text))
	}
	expect(t, 1, "transactions hang", "doctor", clitest.File(t, "file", base+"transaction.state.log.replication.factor=3"))
	node := quiretest.Start(t, quiretest.With("offsets.topic.replication.factor", "3"))
	expect(t, 1, "consumer groups hang", "doctor", "--bootstrap-server", node.Addr())
}

func TestPasswordFromProviderOrJAASFile(t *testing.T) {
	t.Setenv("PW", "secret")
	node := quiretest.Start(t, quiretest.With("listeners", "SASL_PLAINTEXT://127.0.0.1:0"), quiretest.With("sasl.enabled.mechanisms", "PLAIN"),
		quiretest.With("config.providers", "env"), quiretest.With("config.providers.env.class", envProvider),
		quiretest.With("listener.name.sasl_plaintext.plain.sasl.jaas.config", plainLogin+`user_a="${env:PW}";`))
	list := func(code int, part, text string) {
		t.Helper()
		expect(t, code, part, "kafka-topics", "--bootstrap-server", node.Addr(), "--list", "--command-config",
			clitest.File(t, "file", "\ufeffsecurity.protocol=SASL_PLAINTEXT \r\nsasl.mechanism=PLAIN \r\n"+text))
	}
	login := "sasl.jaas.config=" + plainLogin + "\\\r\n username=a password=\"${env:PW}\";\r\n"
	list(1, "Authentication failed", login)
	list(0, "", login+"config.providers=env\r\nconfig.providers.env.class="+envProvider)
	t.Setenv("KAFKA_OPTS", "-Xmx1g -Djava.security.auth.login.config="+
		clitest.File(t, "file", "KafkaClient {"+plainLogin+"username=a password=secret;}; KafkaServer {"+plainLogin+"user_a=secret;};"))
	list(0, "", "")
	expect(t, 0, "the configuration is valid", "config", "check", clitest.File(t, "file", "listeners=SASL_PLAINTEXT://127.0.0.1:0\nsasl.enabled.mechanisms=PLAIN"))
}

func TestInputFilesAsSaved(t *testing.T) {
	node := quiretest.Start(t, quiretest.With("log.dirs", "data"), quiretest.With("admin.listener", "127.0.0.1:0"))
	server := "--bootstrap-server=" + node.Addr()
	tool(t, node.Addr(), "cut \xe2\x82\nb\nc\n", "kafka-console-producer", "--topic", "v")
	expect(t, 0, "cut \ufffd b", "kafka-console-consumer", server, "--topic", "v", "--from-beginning", "--max-messages", "2")
	for text, want := range map[string]string{
		"\ufeffv,0,2\r\n": "g v 0 2", "v,0,2 \n": "g v 0 2", ",,\rv,0,2,\r": "g v 0 2",
		"v,0,1,200\n": "Too many entries", "v,0\n": "line 1 has no offset", "v;0;2\n": "separated by commas",
		"v,0,1\nv,0,2\n": "lines 1 and 2 both set v-0", "v,0,1\nv,1,x\n": "; line: 2]", "v,0,1\nw,0,2\n": "line 2: there is no topic w",
	} {
		expect(t, 0, want, "kafka-consumer-groups", server, "--group", "g", "--reset-offsets", "--dry-run", "--from-file", clitest.File(t, "file", text))
	}
	for text, want := range map[string]string{
		"v,0,\n": "line 1: the offset is empty", "v,0,1\nw,0,2\n": "line 2: there is no topic w", "v,7,1\n": "line 1: topic v has no partition 7",
	} {
		expect(t, 1, want, "group", "reset", server, "--group", "g", "--execute", "--from-file", clitest.File(t, "file", text))
	}
	expect(t, 0, "v 0 - 2", "group", "reset", server, "--group", "g", "--from-file", clitest.File(t, "file", "\ufeffTOPIC;PARTITION;OFFSET\r\nv;0;2\r\n"))
	expect(t, 1, "line: 2, column: 3; no comma may follow", "kafka-delete-records", server, "--offset-json-file", clitest.File(t, "file", "{\"partitions\":[\r\n{},\r\n]}"))
	for entry, want := range map[string]string{
		`"v","partition":0,"replicas":[ 1.0]`: "partitions[0].replicas[0]; line: 2, column: 32]", `" v","partition":0,"replicas":[1]`: `" v"; line: 2, column: 1]`,
	} {
		expect(t, 1, want, "kafka-reassign-partitions", server, "--execute", "--reassignment-json-file", clitest.File(t, "file", "{\"partitions\":[{\"topic\":\n"+entry+"}]}"))
	}
	expect(t, 0, "low_watermark: 1", "kafka-delete-records", server, "--offset-json-file",
		clitest.File(t, "file", "\ufeff"+`{"version":1,"partitions":[{"topic":"v","partition":0,"offset":1}]}`))
	plan := func(dir string) string {
		return clitest.File(t, "file", "\ufeff"+`{"version":1,"partitions":[{"topic":"v","partition":0,"replicas":[1],"log_dirs":["`+dir+`"]}]}`)
	}
	dir, err := filepath.Abs("data")
	if err != nil {
		t.Fatal(err)
	}
	expect(t, 0, dir, "kafka-reassign-partitions", server, "--execute", "--reassignment-json-file", plan(dir))
	expect(t, 1, "LogDirNotFoundException", "kafka-reassign-partitions", server, "--execute", "--reassignment-json-file", plan("/other"))
	expect(t, 1, "nosuch", "explain", "events", "nosuch", "--admin-url", node.AdminAddr())
	expect(t, 1, "partition", "explain", "events", "v-7", "--admin-url", node.AdminAddr())
	expect(t, 0, "", "explain", "events", "v-0", "--admin-url", node.AdminAddr())
}

func TestBrokerReadsControllerLoginFromJAASFile(t *testing.T) {
	file := clitest.File(t, "file", "process.roles=broker\nnode.id=2\ncontroller.quorum.voters=1@127.0.0.1:22002\ncontroller.listener.names=C\n"+
		"listener.security.protocol.map=C:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT\nsasl.mechanism.controller.protocol=PLAIN")
	t.Setenv("KAFKA_OPTS", "")
	expect(t, 1, "listener.name.c.plain.sasl.jaas.config", "config", "check", file)
	t.Setenv("KAFKA_OPTS", "-Djava.security.auth.login.config="+clitest.File(t, "file", "KafkaServer {"+plainLogin+"username=a password=b;};"))
	expect(t, 0, "the configuration is valid", "config", "check", file)
}
