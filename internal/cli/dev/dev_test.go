package dev

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

// A running is `quire dev --json` in the test's process.
type running struct {
	*testing.T
	addresses
}

func start(t *testing.T, args string) running {
	t.Parallel()
	out, in := io.Pipe()
	var stderr clitest.LockedBuffer
	log := guardtest.Output(t, &stderr)
	signals, ended := make(chan os.Signal, 1), make(chan int, 1)
	go func() {
		env := command.Env{Stdout: in, Stderr: log, Interrupted: func() <-chan os.Signal { return signals }}
		ended <- Run(env, strings.Fields("--json --in-memory --verbose "+args))
		in.CloseWithError(io.EOF)
	}()
	r := running{T: t}
	if err := json.NewDecoder(out).Decode(&r.addresses); err != nil {
		t.Fatal(err, stderr.String())
	}
	t.Cleanup(func() {
		signals <- os.Interrupt
		if code := <-ended; code != 0 {
			t.Errorf("exit code %d: %s", code, stderr.String())
		}
	})
	return r
}

// expectGuardsOf takes an action as a command line or a route begins with it.
func (r running) expectGuardsOf(action string) {
	if strings.HasPrefix(action, "kill") {
		guardtest.Expect(r, guardtest.Kill...)
	}
}

// fault runs quire dev fault, and expects an exit code and a text.
func (r running) fault(line string, code int, want string) {
	r.Helper()
	r.expectGuardsOf(line)
	var out strings.Builder
	args := append(strings.Fields(line), "--control", r.Control, "--token", r.Token)
	got := clitest.Func(faultCommands, "dev")(command.Env{Stdout: &out, Stderr: &out}, args)
	if got != code || !strings.Contains(out.String(), want) {
		r.Fatalf("%s: exit code %d, want %d and %q in: %s", line, got, code, want, out.String())
	}
}

func (r running) client(opts ...kgo.Opt) *kgo.Client {
	seeds := kgo.SeedBrokers(strings.Split(r.BootstrapServers, ",")...)
	c := must.Get(kgo.NewClient(append(opts, seeds, kgo.MetadataMinAge(10*time.Millisecond), kgo.DefaultProduceTopic("t"))...))
	r.Cleanup(c.Close)
	return c
}

func (r running) produce(c *kgo.Client) int64 {
	r.Helper()
	record, err := c.ProduceSync(r.Context(), kgo.StringRecord("x")).First()
	must.Succeed(r, err)
	return record.Offset
}

func TestLostResponseDuplicatesOnlyWithoutIdempotence(t *testing.T) {
	r := start(t, "--topic t:1")
	r.fault("lose-response --topic t", 0, "Injected fault 1.")
	if offset := r.produce(r.client()); offset != 0 {
		t.Errorf("an idempotent retry is at offset %d", offset)
	}
	r.fault("lose-response", 0, "Injected fault 2.")
	if offset := r.produce(r.client(kgo.DisableIdempotentWrite())); offset != 2 {
		t.Errorf("the retry is at offset %d, and so not after a duplicate", offset)
	}
	r.fault("list", 0, "1 of 1  handle, then disconnect")

	r.fault("fail TopicAuthorizationFailed", 0, "fault 3")
	if err := r.client().ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err == nil {
		t.Error("the error was not injected")
	}
	r.fault("clear 3", 0, "Removed fault 3")
	r.fault("kill", 0, "Killed all nodes")
	r.fault("restart", 0, "Restarted all nodes")
	if offset := r.produce(r.client()); offset != 3 {
		t.Errorf("after a restart, a record is at offset %d", offset)
	}
}

func TestBadFaultsAreRefused(t *testing.T) {
	r := start(t, "--topic t:1")
	for line, want := range map[string]string{
		"fail NOT_ENOUGH_REPLICA":                "did you mean NOT_ENOUGH_REPLICAS?",
		"fail not_leader":                        "did you mean NOT_LEADER_OR_FOLLOWER?",
		"fail NO_SUCH":                           "quire dev fault names",
		"disconnect --group g":                   "Produce requests name no group",
		"delay 1s --api Heartbeat --partition 0": "Heartbeat requests name no partition",
		"move-leader t-1":                        "has no partition 1",
		"delay 1s --api Fetsh":                   "did you mean Fetch?",
		"disconnect --node 2":                    "there is no node 2",
		"kill 1 7":                               "there is no node 7",
		"clear 9":                                `there is no fault "9"`,
		"move-leader u":                          `there is no topic "u"`,
		"move-leader t --partition 1":            "has no partition 1",
		"move-leader t":                          "start several brokers",
		"rebalance g":                            `no consumer group "g" with members`,
	} {
		r.fault(line, command.ExitFailure, want)
	}
	r.produce(r.client())

	status := func(token, body string) int {
		req := must.Get(http.NewRequest(http.MethodPost, r.Control+"/faults", strings.NewReader(body)))
		req.Header.Set("Authorization", "Bearer "+token)
		resp := must.Get(http.DefaultClient.Do(req))
		must.Succeed(t, resp.Body.Close())
		return resp.StatusCode
	}
	got := []int{status("", `{"disconnect":true}`), status(r.Token, `{"disconect":true}`), status(r.Token, `{}`)}
	if !slices.Equal(got, []int{http.StatusUnauthorized, http.StatusBadRequest, http.StatusBadRequest}) {
		t.Errorf("without the token, with an unknown field, and without an effect: %v", got)
	}
}

func TestLeadersCoordinatorsAndNodesMove(t *testing.T) {
	r := start(t, "--brokers 4 --topic t:1")
	admin := kadm.NewClient(r.client())
	for id := int32(1); id <= 4; id++ { // one of them has no replica
		r.fault(fmt.Sprint("move-leader t --to ", id), 0, fmt.Sprintf("Node %d leads t-0", id))
		r.fault(fmt.Sprint("move-coordinator --group g --to ", id), 0, fmt.Sprintf("Node %d is the coordinator", id))
		fresh := kadm.NewClient(r.client())
		leader := must.Get(fresh.ListTopics(t.Context(), "t"))["t"].Partitions[0].Leader
		if coordinator := fresh.FindGroupCoordinators(t.Context(), "g")["g"].NodeID; leader != id || coordinator != id {
			t.Fatalf("after a move to %d, %d leads and %d coordinates", id, leader, coordinator)
		}
	}
	r.fault("move-leader t", 0, "Node 1 leads")
	r.fault("move-coordinator --transactional-id x", 0, "is the coordinator")
	r.fault("stop 1", 0, "Stopped node 1")
	r.fault("move-leader t --to 1", 1, "node 1 does not run")
	r.produce(r.client())
	r.fault("kill 2 3", 0, "Killed node 2, 3")
	r.fault("restart 1", 1, "restart enough of them together")
	r.fault("restart 1 2 3", 0, "Restarted")
	must.Eventually(t, "the record is still there", func() bool {
		ends, err := admin.ListEndOffsets(t.Context(), "t")
		return err == nil && ends["t"][0].Offset == 1
	})
}

func TestAMemberGetsItsPartitionsAgain(t *testing.T) {
	r := start(t, "--topic t:2 --override group.consumer.heartbeat.interval.ms=50 --override group.consumer.min.heartbeat.interval.ms=50")
	for group, protocol := range map[string]kgo.Opt{"classic": kgo.Balancers(kgo.RangeBalancer()), "consumer": kgo.ServerSideBalancer()} {
		var assigned atomic.Int32
		r.client(protocol, kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"), kgo.HeartbeatInterval(50*time.Millisecond),
			kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
				assigned.Add(int32(len(partitions["t"])))
			}))
		must.Eventually(t, "the member has its partitions", func() bool { return assigned.Load() == 2 })
		r.fault("rebalance "+group, 0, "is rebalancing")
		must.Eventually(t, "the member has them after a rebalance", func() bool { return assigned.Load() == 4 })
		r.fault("expire-member "+group+" --client-id other", 1, `they have ["kgo"]`)
		r.fault("expire-member "+group, 0, "Removed member")
		must.Eventually(t, "the member has them after its expiry", func() bool { return assigned.Load() == 6 })
	}
}

func TestBadStartsNameTheirCause(t *testing.T) {
	taken := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { must.Succeed(t, taken.Close()) })
	const lockedOut = "--brokers 3 --override inter.broker.listener.name=PLAINTEXT --override authorizer.class.name=" +
		config.StandardAuthorizer
	for args, want := range map[string]string{
		"--override num.partition=3":         "did you mean num.partitions?",
		"--override num.partitions=x":        "num.partitions",
		"--override log.dirs=/x":             "sets that itself",
		"--port 99999":                       "the port is 99999",
		"--user app":                         "needs a name and a password",
		"--acls {}":                          "must be a list",
		`--acls [{"user":"*","topics":"t"}]`: "did you mean topic?",
		"--tls --demo":                       "cannot be combined",
		lockedOut:                            "add User:ANONYMOUS",
		"--topic t:many":                     "not a number of partitions",
		"--topic t:1:compact":                "has no value",
		"--topic t:1:retention.mss=1":        "retention.mss",
		"--topic a/b":                        `"a/b"`,
		"--topic t --topic t:2":              "given twice",
		fmt.Sprint("--port ", taken.Addr().(*net.TCPAddr).Port): taken.Addr().String(),
	} {
		code, stdout, stderr := clitest.Run(Run, "", strings.Fields("--json --in-memory "+args)...)
		if code == 0 || stdout != "" || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, want %q in: %s%s", args, code, want, stdout, stderr)
		}
	}
}

func TestSignalEndsAStartThatHangs(t *testing.T) {
	t.Parallel()
	var out clitest.LockedBuffer
	signals := make(chan os.Signal, 1)
	signals <- os.Interrupt
	env := command.Env{Stdout: &out, Stderr: &out, Interrupted: func() <-chan os.Signal { return signals }}
	const refusesTheNodes = "listener.name.controller.max.connections=0"
	if code := Run(env, strings.Fields("--json --in-memory --brokers 3 --override "+refusesTheNodes)); code != 0 || out.String() != "" {
		t.Errorf("exit code %d: %s", code, out.String())
	}
}

func FuzzParseTopics(f *testing.F) {
	f.Add("t:3:cleanup.policy=compact,delete:leader.replication.throttled.replicas=0:1,1:2")
	f.Add("::")
	f.Fuzz(func(t *testing.T, spec string) {
		topics, err := parseTopics([]string{spec})
		if err != nil {
			return
		}
		var configs string
		for _, c := range topics[0].Configs {
			configs += ":" + c.Name + "=" + *c.Value
		}
		if !strings.HasPrefix(spec, topics[0].Topic) || !strings.HasSuffix(spec, configs) {
			t.Errorf("%q gives the topic %q with %q", spec, topics[0].Topic, configs)
		}
	})
}
