package cluster

import (
	"fmt"
	"testing"

	"github.com/quire-log/quire/internal/kafkatools/configs"
	"github.com/quire-log/quire/internal/kafkatools/topics"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestANewTopicHasAReplicaOnEachBrokerUpToThree(t *testing.T) {
	c := growFromOne(t, 2, nil)
	expectReplicas := func(topic, flags string, want int) {
		t.Helper()
		c.expectOf(topics.Run, "--create --if-not-exists --topic "+topic+flags, 0, "")
		c.expectOf(topics.Run, "--describe --topic "+topic, 0, fmt.Sprintf("ReplicationFactor: %d\t", want))
	}
	expectReplicas("first", "", 2)
	for id := 3; id <= 4; id++ {
		must.Succeed(t, c.try(id))
		c.expect(Status, fmt.Sprint("--wait --brokers ", id), 0, "")
		expectReplicas(fmt.Sprint("on-", id), "", 3)
	}
	c.expectOf(configs.Run, "--describe --all --broker 2", 0, "default.replication.factor=3 ")
	expectReplicas("chosen", " --replication-factor 1", 1)
	expectReplicas("first", "", 2)

	guardtest.Expect(c, guardtest.Kill...)
	must.Succeed(t, c.nodes[3].Close(t.Context()))
	must.Succeed(t, c.nodes[4].Close(t.Context()))
	expectReplicas("during-restarts", "", 3)
}

func TestTheSettingDecidesTheReplicasOfANewTopic(t *testing.T) {
	c := growFromOne(t, 2, map[string]string{"default.replication.factor": "1"})
	c.expectOf(topics.Run, "--create --topic t", 0, "Created")
	c.expectOf(topics.Run, "--describe --topic t", 0, "ReplicationFactor: 1\t")
}
