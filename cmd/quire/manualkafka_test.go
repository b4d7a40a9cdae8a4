//go:build unix

package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

const kafkaProperties = `process.roles=broker,controller
node.id=1
controller.quorum.voters=1@localhost:9093
listeners=SASL_PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
controller.listener.names=CONTROLLER
inter.broker.listener.name=SASL_PLAINTEXT
sasl.enabled.mechanisms=SCRAM-SHA-512
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
  username="admin" password="secret";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin;User:ANONYMOUS
log.dirs=data
`

// TestApplyGuideOnKafka runs the guide with Apache Kafka in place of its first command. Quire only serves the schema registry.
func TestApplyGuideOnKafka(t *testing.T) {
	libs := os.Getenv("QUIRE_KAFKA_BROKER_LIBS")
	if libs == "" {
		t.Skip("QUIRE_KAFKA_BROKER_LIBS does not name the jars of Apache Kafka")
	}
	const page = "docs/how-to/apply.md"
	pages := sourceFiles(t, ".md")
	guide := parseSteps(t, pages, page, pages[page])
	saves := slices.IndexFunc(guide, func(s step) bool { return strings.HasPrefix(s.command, "quire profile save") })
	java := fmt.Sprintf("java -Xmx512m -XX:TieredStopAtLevel=1 -cp '%s/*' ", libs)
	setUp := []step{
		{command: "cat >kafka.properties <<'EOF'\n" + kafkaProperties + "EOF"},
		{want: "...", command: java + "kafka.tools.StorageTool format -t AAAAAAAAAAAAAAAAAAAAAQ -c kafka.properties " +
			"--add-scram 'SCRAM-SHA-512=[name=admin,password=secret]'"},
		{command: java + "kafka.Kafka kafka.properties >kafka.log 2>&1 &"},
		{command: "quire dev --port 9102 --override schema.registry.listener=127.0.0.1:8081 >dev.log 2>&1 &"},
		guide[1],
		{command: "echo schema.registry.url=http://localhost:8081 >>admin.properties"},
		{command: "quire schema list --command-config admin.properties", want: "...", repeat: true},
		{command: "quire topic list --command-config admin.properties", want: "...", repeat: true},
		{command: "unset QUIRE_BOOTSTRAP_SERVER"},
	}
	ownConfigs := step{
		command: "echo '{cluster: {log.retention.exact: true}, topics: {t: {configs: {retention.exact: true}}}}' | " +
			"quire apply - " + failsComment,
		want: "...only Quire has the config log.retention.exact...only Quire has the config retention.exact...",
	}
	sh := startShell(t, builtProgram(t))
	for _, step := range slices.Concat(setUp, guide[saves:], []step{ownConfigs}) {
		sh.check(step)
	}
}
