package cli_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quire-log/quire/quiretest"

	"github.com/quire-log/quire/internal/testing/clitest"
)

func TestOwnCommandsCoverTheCluster(t *testing.T) {
	c := quiretest.StartCluster(t, 3)
	tool(t, c.Addr(1), "", "kafka-topics", "--create", "--topic", "orders", "--replica-assignment", "3:1")
	tool(t, c.Addr(1), "a\nb\n", "kafka-console-producer", "--topic", "orders")
	tool(t, c.Addr(1), "", "kafka-consumer-groups", "--group", "billing", "--topic", "orders", "--reset-offsets", "--to-earliest", "--execute")
	for _, address := range c.Addrs() {
		expect(t, 0, "orders-0: broker 3 leads since 2", "explain", "leader", "orders-0", "--bootstrap-server", address)
		expect(t, 0, "orders-0: log start offset 0, log end offset 2", "explain", "retention", "orders", "--bootstrap-server", address)
		expect(t, 0, `"records": 2`, "group", "lag", "billing", "--json", "--bootstrap-server", address)
	}
	c.Stop(3)
	servers := c.Addr(3) + "," + c.Addr(1)
	expect(t, 0, "broker 3 stopped leading (controlled shutdown)", "explain", "leader", "orders", "--bootstrap-server", servers)
	expect(t, 1, "acks=all is refused (broker 3: controlled shutdown): orders-0", "doctor", "--bootstrap-server", servers)
	expect(t, 1, "cannot connect to", "group", "lag", "--bootstrap-server", c.Addr(3))
	expect(t, 1, "no partition", "explain", "leader", "orders-1", "--bootstrap-server", servers)
	expect(t, 2, "either", "explain", "events", "--bootstrap-server", servers, "--admin-url", c.Addr(3))
}

func TestAdminQueriesNeedTheLogin(t *testing.T) {
	address := quiretest.Start(t,
		quiretest.With("listeners", "SASL_PLAINTEXT://127.0.0.1:0"), quiretest.With("sasl.enabled.mechanisms", "PLAIN"),
		quiretest.With("listener.name.sasl_plaintext.plain.sasl.jaas.config", plainLogin+"user_a=b;"),
	).Addr()
	login := "security.protocol=SASL_PLAINTEXT\r\nsasl.mechanism=PLAIN\r\nsasl.jaas.config=" + plainLogin
	expect(t, 1, "needs --command-config", "group", "lag", "--bootstrap-server", address)
	expect(t, 1, "PLAIN login", "group", "lag", "--bootstrap-server", address, "--command-config", clitest.File(t, "file", login+"username=a password=c;"))
	expect(t, 0, "no data", "group", "lag", "--bootstrap-server", address, "--command-config", clitest.File(t, "file", login+"username=a password=b;"))
}

func TestClusteredFilesMayAskForThreeReplicas(t *testing.T) {
	for roles, listeners := range map[string]string{
		"broker": "PLAINTEXT://127.0.0.1:0", "controller": "CONTROLLER://127.0.0.1:0", "broker,controller": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
	} {
		file := clitest.File(t, "file", fmt.Sprintf("process.roles=%s\nlisteners=%s\nlog.dirs=%s\nnode.id=2\ncontroller.listener.names=CONTROLLER\n"+
			"controller.quorum.bootstrap.servers=127.0.0.1:21093\noffsets.topic.replication.factor=3", roles, listeners, t.TempDir()))
		expect(t, 0, "asks the controllers to join", "doctor", file)
		mustQuire(t, "kafka-storage", "format", "--cluster-id", "c2ltdWxhdGlvbi0wMDAwMQ", "--config", file, "--no-initial-controllers")
		if said := mustQuire(t, "config", "check", file) + mustQuire(t, "doctor", file); strings.Contains(said, "replicas need") {
			t.Errorf("%s: %s", roles, said)
		}
	}
}
