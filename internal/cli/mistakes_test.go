package cli_test

import (
	"testing"

	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/quiretest"
)

func TestDryRunsChangeNothing(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 1))
	u.pipe("a\n", "produce t", 0, "")
	u.run("consume t --group g --count 1", 0, "a")
	u.run("quota set --user ann --produce 1MiB", 0, "")
	state := func() (all string) {
		for _, line := range []string{"topic list", "topic config t", "cluster config", "quota list", "user list"} {
			all += u.run(line, 0, "")
		}
		return all
	}
	before := state()
	for line, plan := range map[string]string{
		"topic delete t":                      "all records of t: up to 1 record",
		"topic add-partitions t --total 2":    "partitions: 1 -> 2...50% of the keys",
		"topic config t retention.ms=1d":      "7d (default) -> 1d...older than 1d",
		"topic config t segment.ms=1d":        "segment.ms: 7d (default) -> 1d",
		"cluster config log.retention.ms=1d":  "records of t that are older than 1d",
		"group delete g":                      "Would delete g",
		"quota delete --user ann":             "produce: 1MiB -> not set",
		"quota set --user ann --produce 1MiB": "There is nothing to change",
		"topic config t --reset segment.ms":   "There is nothing to change",
	} {
		u.run(line+" --dry-run --yes", 0, plan+"...Nothing was changed.")
	}
	u.run("topic create new -p 2 --dry-run", 0, "+ topic new\n partitions: 2\nNothing was changed.")
	u.run("topic create t --dry-run", 1, "already exists")
	u.run("topic create new -r 3 --dry-run", 1, "only 1 broker")
	u.run("user create ann --dry-run", 0, "+ user ann\n password: [hidden]\nNothing was changed.")
	u.run("acl add ann --producer --topic t --dry-run", 1, "no authorizer")
	u.run("topic config t retention.ms=1d --dry-run --json", 0, `"dryRun": true`)
	u.run("cluster config num.io.threads=1000 --dry-run", 1, "num.io.threads")
	u.run("group list", 0, "\ng ")
	if after := state(); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}

func TestMistakesGetAHint(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("orders", 3))
	u.run("consume --topic orders", 2, "the topic is an argument")
	u.run("group describe --group g", 2, "the group is an argument")
	u.run("explain retention ordrs", 1, "did you mean orders?")
	u.pipe("a:1\n \t\nb:2\n", "produce orders -K :", 0, "Wrote 2 records")
	u.pipe(" \n", "produce orders", 0, "Wrote 1 record")
	u.pipe(`{"partition":0,"key":"ann","value":"v"}`, "produce orders --json", 0, "Warning: 1 record with a key changed partition")
	u.pipe(`{"partition":0,"key":"ann","value":"kept"}`, "produce orders --json --keep-partitions", 0, "Wrote 1 record")
	u.run("consume orders -p 0", 0, "kept")
	u.pipe(`{"partition":3,"value":"v"}`, "produce orders --json --keep-partitions", 1, `a "partition" from 0 to 2`)
	for text, hint := range map[string]string{
		"security.protocol=SASL_PLAINTEXT\nsasl.jas.config=x": "did you mean sasl.jaas.config?",
		"security.protocol=SASL_PLAINTEXT\nsasl.username=a":   "sasl.username is a property of librdkafka",
	} {
		u.run("topic list --command-config "+clitest.File(t, "client.properties", text), 1, hint)
	}
	expect(t, 1, "write 604800000", "config", "check", clitest.File(t, "file", "log.retention.ms=7d"))
	expect(t, 0, "is valid, with 1 warning", "config", "check", clitest.File(t, "file", "num.partition=2"))
}
