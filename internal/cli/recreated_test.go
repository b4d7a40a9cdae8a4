package cli_test

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/quiretest"
)

// background starts a tool against a node. await returns once the tool has printed a text, and wait once it has ended.
func background(t *testing.T, address string, stdin io.Reader, args ...string) (await func(string), wait func() string) {
	var out clitest.LockedBuffer
	done := make(chan int, 1)
	go func() { done <- cli.Main(append(args, "--bootstrap-server", address), stdin, &out, &out) }()
	await = func(text string) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); !strings.Contains(out.String(), text); time.Sleep(5 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%v did not print %q:\n%s", args, text, out.String())
			}
		}
	}
	return await, func() string {
		if code := <-done; code != 0 {
			t.Errorf("%v: exit code %d\n%s", args, code, out.String())
		}
		return out.String()
	}
}

// recreatable starts a node with a topic "t" of three partitions. recreate replaces it with one of one partition.
func recreatable(t *testing.T) (address string, recreate func()) {
	t.Parallel()
	address = quiretest.Start(t, quiretest.With("auto.create.topics.enable", "false"), quiretest.With("group.initial.rebalance.delay.ms", "0")).Addr()
	tool(t, address, "", "kafka-topics", "--create", "--topic", "t", "--partitions", "3")
	return address, func() {
		tool(t, address, "", "kafka-topics", "--delete", "--topic", "t")
		tool(t, address, "", "kafka-topics", "--create", "--topic", "t", "--partitions", "1")
	}
}

func TestConsoleToolsFollowRecreatedTopic(t *testing.T) {
	t.Parallel()
	for _, options := range []string{"--topic t", "--include t", "--topic t --partition 0", "--topic t --group g", "--topic t --group g --command-property group.protocol=consumer"} {
		t.Run(options, func(t *testing.T) {
			address, recreate := recreatable(t)
			stdin, typed := io.Pipe()
			_, produced := background(t, address, stdin, "kafka-console-producer", "--topic", "t", "--timeout", "0", "--reader-property", "parse.key=true")
			await, consumed := background(t, address, nil, strings.Fields("kafka-console-consumer --from-beginning --max-messages 4 "+options)...)
			fmt.Fprint(typed, "1\told\n") // this key hashes to partition 0
			await("old\n")
			recreate()
			fmt.Fprint(typed, "2\ta\n2\tb\n2\tc\n")
			typed.Close()
			if said := produced(); said != "" {
				t.Fatal(said)
			}
			await("old\na\nb\nc\n")
			consumed()
		})
	}
}

func TestLoadToolsFollowRecreatedTopic(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"kafka-producer-perf-test --num-records 200 --record-size 1", "kafka-verifiable-producer --max-messages 200"} {
		t.Run(command, func(t *testing.T) {
			address, recreate := recreatable(t)
			_, produced := background(t, address, nil, append(strings.Fields(command+" --topic t --throughput 100"),
				"--command-config", clitest.File(t, "file", "retries=10"))...) // a request that races with the deletion gets NOT_LEADER_OR_FOLLOWER
			tool(t, address, "", "kafka-console-consumer", "--topic", "t", "--from-beginning", "--max-messages", "1")
			recreate()
			if said := produced(); !strings.Contains(said, "200 records sent") && !strings.Contains(said, `"acked":200`) {
				t.Error(said)
			}
		})
	}
}
