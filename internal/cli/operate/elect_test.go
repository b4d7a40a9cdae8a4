package operate

import (
	"testing"

	"github.com/quire-log/quire/internal/cli/topics"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestElectShowsTheLossFirst(t *testing.T) {
	c := growFromOne(t, 3, nil)
	c.expect(topics.Run, "--create --topic orders --replica-assignment 3:2 --config min.insync.replicas=1", 0, "Created")
	c.expect(Elect, "", 2, "expected topics or partitions")
	c.expect(Elect, "order", 1, `there is no topic or partition "order"`)
	c.expect(Elect, "orders-0", 0, "None of those partitions is without a leader")
	c.produce("orders", 0, 100_000)

	// Broker 2 returns with an empty disk, while the only complete replica is away.
	must.Succeed(t, c.nodes[2].Close(t.Context()))
	c.nodes[3].Abort()
	must.Eventually(t, "broker 3 is fenced", func() bool { return c.nodes[1].Image().Broker(3).Fenced })
	must.Succeed(t, c.try(2, "log.dirs.lost", c.nodes[1].Image().Broker(2).Directories[0].String()))
	must.Eventually(t, "broker 2 describes its log", func() bool {
		code, _, _ := clitest.Run(Elect, "", "--all", "--dry-run", "--bootstrap-server", c.nodes[2].Addr())
		return code == 0
	})

	shown := []string{"Broker 2: live; its log is empty", "waits for broker 3, without a time limit", "drop whatever broker 3 has from offset 0 on"}
	c.expect(Status, "", 0, shown...)
	c.expect(Elect, "orders", 1, append(shown, "add --yes")...)
	c.expect(topics.Run, "--describe --topic orders", 0, "Leader: none")
	c.expect(Elect, "orders-0 --yes", 0, "orders-0 has a leader")
	c.expect(topics.Run, "--describe --topic orders", 0, "Leader: 2")
}
