package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/cli/records"
	"github.com/quire-log/quire/internal/cli/topics"
	"github.com/quire-log/quire/internal/kafkatools/acls"
	"github.com/quire-log/quire/internal/kafkatools/configs"
	kafkatopics "github.com/quire-log/quire/internal/kafkatools/topics"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

func (c *growingCluster) produce(topic string, partition, bytes int) {
	c.Helper()
	line := string(slices.Repeat([]byte("x"), 50_000)) + "\n"
	input := string(slices.Repeat([]byte(line), bytes/50_000))
	produce := clitest.Func(records.Produce)
	args := []string{topic, "--partition", fmt.Sprint(partition), "--bootstrap-server", c.nodes[2].Addr()}
	if code, _, stderr := clitest.Run(produce, input, args...); code != 0 {
		c.Fatal(stderr)
	}
}

func (c *growingCluster) state() map[string]string {
	state := maps.Clone(c.nodes[2].Image().Configs(metadata.BrokerResource, ""))
	maps.DeleteFunc(state, func(key, _ string) bool { return !metadata.IsState(key) })
	return state
}

func TestRefusalsChangeNothing(t *testing.T) {
	c := growFromOne(t, 3, nil)
	c.expect(AddVoter, "2 3 --yes", 0, "The voters are")
	c.expect(topics.Create, "orders -p 3 -r 3 -c min.insync.replicas=2", 0, "Created")
	c.expect(Rebalance, "now", 2, "unexpected argument")
	c.expect(Rebalance, "--throttle fast", 2, "such as 100MiB")
	c.expect(Rebalance, "", 0, "Nothing to do")
	c.expect(Rebalance, "--cancel", 0, "Nothing to cancel")
	c.expect(Decommission, "9 --yes", 1, "there is no broker 9; the brokers are 1, 2, 3")
	c.expect(Decommission, "3 --yes --force", 1, "factor of 3: 2 can take", "(orders-", "Fix: add a broker")
	c.expect(SetReplication, "orders", 2, "expected a topic or --all")
	c.expect(SetReplication, "orders 0", 2, "not a replication factor")
	c.expect(SetReplication, "order 2 --yes", 1, `there is no topic "order"; did you mean orders?`)
	c.expect(SetReplication, "orders 4 --yes", 1, "factor of 4: 3 can take")
	c.expect(SetReplication, "orders 1 --yes --force", 1, "below min.insync.replicas=2")
	c.expect(SetReplication, "orders 3", 0, "is 3 already")
	c.expect(SetReplication, "orders 2", 1, "Move 3 partitions", "Afterwards it survives no failure", "add --yes")
	c.expect(SetReplication, "orders 2 --dry-run", 0, "orders-0", "nothing was changed")
	c.expect(Maintenance, "9", 1, "there is no broker 9")
	c.expect(Maintenance, "1 --end", 0, "not in maintenance")
	if state := c.state(); len(state) > 0 {
		t.Fatalf("the refusals left %v", state)
	}

	c.expect(SetReplication, "orders 2 --yes", 0, "The replication factor of topic orders is 2.")
	c.expect(Maintenance, "3 --yes", 1, "needed for min.insync.replicas", "--force")
	c.expect(Decommission, "3 --yes", 1, "2 of its 3 voters left", "add-voter", "--force")
	c.expect(topics.Create, "single -p 3 -r 1", 0, "Created")
	must.Succeed(t, c.nodes[3].Close(context.Background()))
	c.expect(Decommission, "3 --yes --force", 1, "No broker that runs has all the records", "(single-")
	c.expect(Rebalance, "--yes", 1, "Broker 3 is down")
	c.expect(Status, "", 0, "has partitions without a leader", "broker 3 is down", "quire cluster decommission 3")
}

func TestMaintenanceTakesTurns(t *testing.T) {
	c := growFromOne(t, 3, nil)
	c.expect(AddVoter, "2 3 --yes", 0, "The voters are")
	c.expect(topics.Create, "orders -p 6 -r 3 -c min.insync.replicas=2", 0, "Created")
	c.expect(Maintenance, "1 --yes", 0, "Node 1 is in maintenance, and can stop now.")
	leads := func(id int32) bool {
		return slices.ContainsFunc(c.nodes[2].Image().Topic("orders").Partitions, func(p *metadata.Partition) bool { return p.Leader == id })
	}
	if leads(1) || c.nodes[1].Quorum().Active {
		t.Error("the node in maintenance leads")
	}
	c.expect(Maintenance, "3 --dry-run", 1, "Node 3 cannot stop now", "quire cluster maintenance 1 --end")
	c.expect(Maintenance, "3 --yes --timeout 300ms", 1, "still blocked", "Do not stop node 3. Nothing was changed")
	if !leads(3) {
		t.Error("a node that waits has lost its leadership")
	}
	c.expect(Maintenance, "3 --yes --detach", 0, "cannot stop now")
	c.expect(Maintenance, "3 --timeout 300ms", 1, "Do not stop node 3", "quire cluster maintenance 3 --end")
	c.expect(Status, "", 0, "up, maintenance, do not stop", "Under way: maintenance 1; maintenance 3.")
	c.expect(Maintenance, "1 --end", 0, "has ended")
	must.Eventually(t, "node 1 leads again", func() bool { return leads(1) })
	c.expect(Maintenance, "3", 0, "in maintenance already", "can stop now")
	guardtest.Expect(c, guardtest.Kill...)
	c.nodes[3].Abort()
	must.Eventually(t, "node 3 is fenced", func() bool { return c.nodes[2].Image().Broker(3).Fenced })
	c.expect(Maintenance, "3 --end --timeout 300ms", 1, "Node 3 stays in maintenance until you run this command again")
	c.expect(Status, "", 0, "warning: broker 3 is down for maintenance")
	c.expect(Maintenance, "3 --end --force", 0, "has ended")
}

func TestDecommissionAttachesAndIsCancelled(t *testing.T) {
	guardtest.Expect(t, guardtest.Reassignment...)
	c := growFromOne(t, 3, map[string]string{"replica.fetch.max.bytes": "60000"})
	c.expectOf(kafkatopics.Run, "--create --topic orders --replica-assignment 3", 0, "Created")
	c.produce("orders", 0, 3<<20)
	c.expect(Decommission, "3 --yes --detach --throttle 1KiB", 0, "Move 1 partition", "goes on in the cluster")
	must.Eventually(t, "the move runs", func() bool { return c.nodes[2].Image().Topic("orders").Partitions[0].Reassigning() })
	c.expect(Status, "", 0, "up, leaving", "Under way: decommission 3.", "at 1.0 KiB/s", "Running moves:")
	c.expect(topics.Create, "wide -r 3", 1, "only 2 broker")
	c.expect(Decommission, "3 --cancel", 0, "Cancelled")
	must.Eventually(t, "no state is left", func() bool { return len(c.state()) == 0 })
	if p := c.nodes[2].Image().Topic("orders").Partitions[0]; !slices.Equal(p.Replicas, []int32{3}) {
		t.Fatalf("after the cancellation: %+v", *p)
	}

	c.expectOf(configs.Run, "--alter --broker 3 --add-config leader.replication.throttled.rate=1000", 0, "Completed")
	c.expect(Decommission, "3 --yes --detach --throttle 1KiB", 0, "goes on")
	c.expect(Decommission, "3 --throttle 1GiB", 0, "is under way", "Decommissioned broker 3.")
	<-c.nodes[3].Done()
	if left := c.nodes[2].Image().Configs(metadata.BrokerResource, "3"); len(left) > 0 {
		t.Errorf("the broker has left the configs %v", left)
	}
	c.expect(Decommission, "3", 0, "Nothing to do")
	must.Eventually(t, "a node with new disks takes the id", func() bool { return c.try(3) == nil })
	c.expect(Decommission, "3 --dry-run", 0, "Unregister broker 3")
}

func TestRebalanceFillsLogDirectories(t *testing.T) {
	guardtest.Expect(t, guardtest.Reassignment...)
	c := growFromOne(t, 1, nil)
	must.Succeed(t, c.try(2, "log.dirs", "a,b"))
	c.expectOf(kafkatopics.Run, "--create --topic orders --replica-assignment 2:1,1:2,2:1,1:2", 0, "Created")
	dirs := c.nodes[2].Replicas()
	first := func(n int32) bool { return dirs.Partition("orders", n).Log().Dir()[0] == 'a' }
	var large []int32
	for n := range int32(4) {
		if first(n) {
			c.produce("orders", int(n), 3<<20)
			large = append(large, n)
		}
	}
	c.expect(Rebalance, "--yes", 0, "Move 1 replica between log directories.", "The cluster is rebalanced.")
	if first(large[0]) == first(large[1]) {
		t.Error("both large replicas are in one directory")
	}
}

func TestClusterConfig(t *testing.T) {
	c := growFromOne(t, 2, nil)
	c.expect(topics.ClusterConfig, "balancer.auto.enabled=true", 2, "did you mean balancer.auto.enable?")
	c.expect(topics.ClusterConfig, "log.dirs=x", 2, "cannot change while a node runs")
	c.expect(topics.ClusterConfig, "balancer.state.rebalance=true", 2, "belongs to the commands")
	c.expect(topics.ClusterConfig, "balancer.disk.percent=5", 2, "at least 10")
	c.expect(topics.Create, "inherits", 0, "Created")
	c.expect(topics.ClusterConfig, "log.retention.ms=1h", 1, "can delete records", "--yes")
	c.expect(topics.ClusterConfig, "balancer.dead.broker.ms=5m balancer.throttle.bytes.per.second=1MiB", 0, "Changed")
	c.expect(topics.ClusterConfig, "", 0, "300000 (5m)", "1048576")
	c.expect(topics.ClusterConfig, "--reset balancer.dead.broker.ms", 0, "Changed")
	if left := c.nodes[2].Image().Configs(metadata.BrokerResource, ""); len(left) != 2 {
		t.Errorf("the cluster has %v, want the throttle and min.insync.replicas", left)
	}
}

func TestOperationsNeedAlterOnTheCluster(t *testing.T) {
	c := growFromOne(t, 2, map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true"})
	c.expectOf(acls.Run, "--add --allow-principal User:ANONYMOUS --operation ClusterAction "+
		"--operation Describe --operation AlterConfigs --cluster", 0, "Adding ACLs")
	c.expect(Status, "", 0, "BROKER")
	c.expect(Decommission, "2 --yes", 1, "needs the rights Alter and AlterConfigs")
	c.expectOf(configs.Run, "--alter --broker-defaults --add-config balancer.state.decommission=2", 1, "needs Alter on the cluster")
	c.expectOf(configs.Run, "--alter --broker-defaults --add-config balancer.disk.percent=90", 0, "Completed")
	if state := c.state(); len(state) > 0 {
		t.Fatalf("the state is %v", state)
	}
}
