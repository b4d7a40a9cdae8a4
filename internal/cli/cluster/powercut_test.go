package cluster

import (
	"testing"

	"github.com/quire-log/quire/internal/kafkatools/configs"
	"github.com/quire-log/quire/internal/kafkatools/topics"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

const losesNothing = "A power cut of all nodes loses nothing acknowledged.\n"

func TestPowerCutFollowsEachBrokersSettings(t *testing.T) {
	c := growFromOne(t, 2, nil)
	c.expectOf(topics.Run, "--create --topic old --replica-assignment 1:2", 0, "Created")
	c.expect(Status, "", 0, losesNothing)
	c.expect(Status, "--json", 0, `"loses": "nothing"`, `"newTopicsAtRisk": false`)

	must.Succeed(t, c.try(3, "log.flush.interval.messages", "2"))
	c.expect(Status, "--wait --brokers 3", 0, "loses nothing acknowledged, but new topics need flush.messages=1.\n")
	c.expectOf(topics.Run, "--create --topic orders --replica-assignment 1:2,1:3", 0, "Created")
	c.expect(Status, "", 0, "may lose acknowledged records of orders: flush.messages is not 1 on broker 3.\n")
	c.expect(Status, "--json", 0, `"loses": "records"`, `"topicCount": 1`)

	c.expectOf(configs.Run, "--alter --topic orders --add-config flush.ms=0", 0, "Completed")
	c.expect(Status, "", 0, "loses nothing acknowledged, but new topics")
	c.expectOf(configs.Run, "--alter --topic orders --delete-config flush.ms", 0, "Completed")
	c.expectOf(configs.Run, "--alter --broker 3 --add-config log.flush.interval.ms=0", 0, "Completed")
	c.expect(Status, "", 0, losesNothing)

	c.expectOf(configs.Run, "--alter --topic old --add-config flush.messages=10,flush.ms=1", 0, "Completed")
	c.expect(Status, "", 0, "records of old: flush.messages is not 1 on brokers 1, 2.\n")
	c.expectOf(configs.Run, "--alter --broker-defaults --add-config log.flush.interval.messages=5", 0, "Completed")
	c.expect(Status, "", 0, "records of old, orders: flush.messages is not 1 on brokers 1, 2.\n")
}

func TestPowerCutIsUnknownWithoutABroker(t *testing.T) {
	c := growFromOne(t, 3, nil)
	c.expectOf(topics.Run, "--create --topic orders --replica-assignment 1:2:3 --config flush.messages=1", 0, "Created")
	c.expect(Status, "--wait --brokers 3", 0, losesNothing)
	guardtest.Expect(c, guardtest.Kill...)
	c.nodes[3].Abort()
	c.expect(Status, "", 0, "What a power cut of all nodes loses is unknown: broker 3 did not report its flush settings.\n")
	c.expectOf(topics.Run, "--create --topic fast --replica-assignment 1 --config flush.messages=9", 0, "Created")
	c.expect(Status, "", 0, "records of fast: flush.messages is not 1 on broker 1. The rest is unknown: broker 3 did not")
}

func TestPowerCutNamesFewTopics(t *testing.T) {
	if got := describeTopics([]string{"a", "b", "c", "d"}, 20_000); got != "a, b, c and 19997 more topics" {
		t.Error(got)
	}
}
