package cli_test

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// output runs a command against a broker, and returns all that it prints.
func output(address, line string) (text string, code int) {
	var out strings.Builder
	args := append(strings.Fields("quire "+line), "--bootstrap-server", address)
	code = cli.Main(args, strings.NewReader(""), &out, &out)
	return out.String(), code
}

func TestTopicIsDescribedWithoutAQuorum(t *testing.T) {
	t.Parallel()
	c := quiretest.StartCluster(t, 3, quiretest.WithTopic("orders", 3))
	c.Kill(2)
	c.Kill(3)
	must.Eventually(t, "the lost quorum is named", func() bool { // the controller may be node 1, which resigns after a moment
		text, _ := output(c.Addr(1), "topic describe orders --timeout 15s")
		if !strings.Contains(text, "PARTITION") || strings.Contains(text, " ok\n") || strings.Contains(text, "dial tcp") {
			t.Fatal(text)
		}
		return strings.Contains(text, "no active controller answers") && strings.Contains(text, "take no writes with acks=all")
	})
}

func TestGroupBeforeACommitMarkerHasNoLag(t *testing.T) {
	address := quiretest.Start(t, quiretest.WithTopic("orders", 1)).Addr()
	producer := must.Get(kgo.NewClient(kgo.SeedBrokers(address), kgo.TransactionalID("writer"), kgo.DefaultProduceTopic("orders")))
	defer producer.Close()
	must.Succeed(t, producer.BeginTransaction(), producer.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr())
	must.Succeed(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	must.Eventually(t, "the marker is written", func() bool {
		text, _ := output(address, "topic describe orders --json")
		return strings.Contains(text, `"endOffset": 2`)
	})
	for offset, want := range map[string]string{"0": "a lag of 2.", "1": "a lag of 0."} {
		if text, code := output(address, "group reset --group g --topic orders --execute --to-offset "+offset); code != 0 {
			t.Fatal(text)
		}
		if text, _ := output(address, "group describe g"); !strings.Contains(text, want) {
			t.Errorf("at offset %s:\n%s", offset, text)
		}
	}
}

// expectOutput runs a command, and checks its exit code and some parts of its output, in which one space separates the words.
func expectOutput(t *testing.T, address, line string, code int, parts ...string) {
	t.Helper()
	text, got := output(address, line)
	for _, part := range parts {
		if got != code || !strings.Contains(strings.Join(strings.Fields(text), " "), part) {
			t.Fatalf("%s: want code %d and %q, got code %d and\n%s", line, code, part, got, text)
		}
	}
}

// hang listens like a stopped process: connections succeed, and nothing answers.
func hang(t *testing.T, address string) string {
	l := must.Get(net.Listen("tcp", address))
	t.Cleanup(func() { must.Succeed(t, l.Close()) })
	return l.Addr().String()
}

func commitOffset(t *testing.T, address, group, topic string, offset int) {
	t.Helper()
	expectOutput(t, address, fmt.Sprintf("group reset --group %s --topic %s --execute --to-offset %d", group, topic, offset), 0, "Done")
}

func TestHungBootstrapServersAreAvoided(t *testing.T) {
	t.Parallel()
	address := quiretest.Start(t, quiretest.WithTopic("orders", 1)).Addr()
	commitOffset(t, address, "g", "orders", 0)
	servers := hang(t, "127.0.0.1:0") + "," + hang(t, "127.0.0.1:0") + "," + address
	for range 5 { // the client picks a bootstrap server at random
		expectOutput(t, servers, "group list --timeout 20s", 0, "g classic Empty 0 0")
		expectOutput(t, servers, "group describe g --timeout 20s", 0, "a lag of 0")
	}
	expectOutput(t, servers, "group lag", 0, "g orders 0")
}

func TestGroupsAreShownDuringAnOutage(t *testing.T) {
	t.Parallel()
	c := quiretest.StartCluster(t, 3, quiretest.WithTopic("orders", 3), quiretest.With("offsets.topic.num.partitions", "3"))
	address := c.Addr(1)
	tool(t, address, "", "kafka-topics", "--create", "--topic", "single", "--replica-assignment", "3")
	groups := []string{"a", "b", "c"} // one for each partition of the offsets topic
	must.Eventually(t, "the topic is served", func() bool {
		_, code := output(address, "group reset --group gs --topic single --execute --to-offset 0")
		return code == 0
	})
	for _, g := range groups {
		commitOffset(t, address, g, "orders", 0)
	}
	c.Kill(3)
	const offline = "the offsets of single-0 are unknown: there is no leader"
	must.Eventually(t, "the other groups have a lag", func() bool {
		text, code := output(address, "group list")
		return code == 1 && strings.Contains(text, offline) && strings.Count(text, " 0\n") == len(groups) && strings.Contains(text, "\ngs ")
	})
	expectOutput(t, address, "group describe gs", 1, "single 0 0 - -", offline)

	c.Kill(2) // no controller is left to fence it
	silent := "broker 2 (" + c.Addr(2) + ")"
	expectOutput(t, address, "group list", 1, "Empty 0 >=0", silent+" does not answer", "the leader, "+silent)
	var all string
	for _, g := range groups {
		text, _ := output(address, "group describe "+g)
		all += text
	}
	if !strings.Contains(all, "a lag of at least 0") || !strings.Contains(all, "the coordinator of group") {
		t.Error(all)
	}
	hang(t, c.Addr(2))
	expectOutput(t, address, "group list --timeout 9s", 1, "Empty 0 >=0", silent+" does not answer")
}

func TestDeletedRecordsAreNoLag(t *testing.T) {
	u, address := newUser(t, quiretest.WithTopic("orders", 1))
	u.pipe("a\nb\nc\n", "produce orders", 0, "")
	commitOffset(t, address, "g", "orders", 0)
	cl := must.Get(kgo.NewClient(kgo.SeedBrokers(address)))
	defer cl.Close()
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 2, -1)
	must.Succeed(t, must.Get(kadm.NewClient(cl).DeleteRecords(t.Context(), offsets)).Error())
	expectOutput(t, address, "group list", 0, "g classic Empty 0 1")
	expectOutput(t, address, "group describe g", 0, "a lag of 1.")

	offsets = nil
	offsets.AddOffset("orders", 0, 500, -1)
	must.Succeed(t, kadm.NewClient(cl).CommitAllOffsets(t.Context(), "g", offsets))
	expectOutput(t, address, "group list", 0, "g classic Empty 0 beyond-end")
	expectOutput(t, address, "group lag", 0, "500 2 3 beyond-end")
	expectOutput(t, address, "group describe g", 0, "It has 0 members. Its offset is beyond the log end in 1 partition.")
}
