package everycommand

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	_ "github.com/quire-log/quire/internal/testing/onethread"
)

const (
	timeout = 10 * time.Second
	// lastLookMax is how long a command that has waited for the whole timeout may take to report.
	lastLookMax = 3 * time.Second
	// stepsMax is how many steps of a command may each wait for the timeout.
	stepsMax = 3
	// diagnosisMax is how long a command that has failed may take to find the sick nodes.
	diagnosisMax = 3 * time.Second
	// kafkasMax allows Kafka's delivery.timeout.ms, and its default.api.timeout.ms twice.
	kafkasMax = 4 * time.Minute

	input   = "k0:v\nk1:v\nk2:v\nk3:v\nk4:v\nk5:v\nk6:v\nk7:v\nk8:v\nk9:v\nk10:v\nk11:v\n"
	podSpec = `{"Name": "q", "Domain": "test", "Brokers": 3, "Controllers": 3}`
)

// leaves returns the commands of a tree that have no subcommands, by their names without "quire". A Kafka tool counts as one.
func leaves(parent *cobra.Command) map[string]*cobra.Command {
	all := map[string]*cobra.Command{}
	for _, c := range parent.Commands() {
		maps.Copy(all, leaves(c))
		if !c.HasSubCommands() {
			all[strings.TrimPrefix(c.CommandPath(), "quire ")] = c
		}
	}
	return all
}

func TestEveryCommandHasARow(t *testing.T) {
	var exempt []string
	for _, names := range withoutCluster {
		exempt = append(exempt, names...)
	}
	for name, c := range leaves(cli.Root(command.Env{})) {
		if slices.ContainsFunc(rows, func(r row) bool { return r.command == name }) {
			continue
		}
		if !slices.ContainsFunc(exempt, func(e string) bool { return strings.HasPrefix(name+" ", e+" ") }) {
			t.Errorf("quire %s needs a row, or a reason why it is no client of a cluster", name)
		}
		if c.Flag("profile") != nil {
			t.Errorf("quire %s connects to a cluster, and needs a row", name)
		}
	}
}

// hasSynctestsTag reports whether franz-go was built with mutexes that a goroutine can wait for on the simulated clock.
// Its producers and group members hold them across requests.
func hasSynctestsTag() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-tags" && slices.Contains(strings.Split(s.Value, ","), "synctests")
	})
}

func skipWithoutTags(t *testing.T) {
	if !invariants.Enabled || !hasSynctestsTag() {
		t.Skip("without -tags invariants,synctests, a wait for a mutex stops the simulated clock")
	}
}

func TestNoCommandHangs(t *testing.T) {
	golden.SkipIfShort(t)
	skipWithoutTags(t)
	t.Setenv("POD_NAME", "q-0")
	t.Setenv("QUIRE_NEXT_CLUSTER", podSpec)
	frozen := func(c *cluster, id int) *gate { return &c.frozen[id] }
	hungDisk := func(c *cluster, id int) *gate { return &c.disks[id] }
	for name, s := range map[string]scenario{
		"no fault":                    {},
		"frozen":                      {fault: frozen},
		"frozen and fenced":           {fault: frozen, fencing: true},
		"frozen controller":           {fault: frozen, ofController: true},
		"frozen and the only address": {fault: frozen, alone: true},
		"hung disk":                   {fault: hungDisk},
		"hung disk for a minute":      {fault: hungDisk, fencing: true, age: time.Minute},
		"hung disk of the controller": {fault: hungDisk, ofController: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, s.run)
		})
	}
}

// A scenario gives a fault to the first bootstrap server. Without one, it shows that each row is a valid command line.
type scenario struct {
	fault        func(*cluster, int) *gate
	ofController bool          // the node is the active controller
	fencing      bool          // the controller fences the node as quickly as by default
	age          time.Duration // of the fault, when the commands begin
	alone        bool          // it is the only bootstrap server
}

func (s scenario) run(t *testing.T) {
	t.Cleanup(func() { time.Sleep(time.Minute) })  // a client's late lookups end by their own timeouts
	guardtest.Expect(t, guardtest.Reassignment...) // some commands move replicas
	c, dir := startCluster(t, s.fencing), t.TempDir()
	defer client.UseNetwork(c.dial)()
	faulty := prepare(t, dir)
	if !s.ofController {
		faulty = (faulty + 1) % nodes
	}
	servers := address(faulty)
	if !s.alone {
		servers += "," + address((faulty+1)%nodes) + "," + address((faulty+2)%nodes)
	}
	variables := strings.NewReplacer("$DIR", dir, "$FAULTY", fmt.Sprint(faulty), "$OTHER", fmt.Sprint((faulty+1)%nodes),
		"$BOOTSTRAP", "--bootstrap-server "+servers, "$SERVERS", servers, "$TIMEOUT", timeout.String())
	namesNode := regexp.MustCompile(fmt.Sprintf(`(?i)\b(broker |node |voter |q-)%d\b|%s`, faulty, address(faulty))).MatchString
	if s.fault != nil {
		guardtest.Expect(t, guardtest.Unresponsive...)
		s.fault(c, faulty).shut.Store(true)
		time.Sleep(s.age)
	}

	var running sync.WaitGroup
	for _, r := range rows {
		running.Go(func() {
			line, limit := r.line()
			got := execute(variables.Replace(line), r.bound == endless)
			for try := 0; try < len(rows) && got.wasTurnedAway(); try++ {
				time.Sleep(time.Second)
				got = execute(variables.Replace(line), r.bound == endless)
			}
			answered := got.code == command.ExitOK || (r.answer != "" && strings.Contains(got.output, r.answer))
			if r.bound == endless {
				answered = got.code == command.SignalCode(syscall.SIGTERM)
			}
			if got.code == command.ExitFailure && r.bound < kafkas {
				limit += diagnosisMax
			}
			switch {
			case got.took > limit:
				t.Errorf("%s took %v, and may take %v:\n%s", line, got.took, limit, got.output)
			case answered:
			case s.fault == nil || got.code == command.ExitUsage:
				t.Errorf("%s has failed:\n%s", line, got.output)
			case r.bound < kafkas && !namesNode(got.output):
				t.Errorf("%s has failed, and does not name node %d:\n%s", line, faulty, got.output)
			case r.bound < kafkas && blames(got.output, faulty):
				t.Errorf("%s blames a node other than %d:\n%s", line, faulty, got.output)
			default:
				t.Logf("%s has failed after %v:\n%s", line, got.took, got.output)
			}
		})
	}
	running.Wait()
	if s.fault != nil && s.fault(c, faulty).held.Load() == 0 {
		t.Error("the fault has held up no call")
	}
}

// blames reports whether the diagnosis at the end of an error names a healthy broker.
func blames(output string, faulty int) bool {
	named := regexp.MustCompile(`Broker (\d+) \(`).FindAllStringSubmatch(output, -1)
	return slices.ContainsFunc(named, func(match []string) bool { return match[1] != fmt.Sprint(faulty) })
}

// line returns the command line, and how long it may take.
func (r row) line() (string, time.Duration) {
	line := r.command + " " + r.args
	switch r.bound {
	case whole:
		return line + " $BOOTSTRAP --timeout $TIMEOUT", timeout
	case waits:
		return line + " $BOOTSTRAP --timeout $TIMEOUT", timeout + lastLookMax
	case steps:
		return line + " $BOOTSTRAP --timeout $TIMEOUT", stepsMax * timeout
	case own:
		return line, timeout
	}
	return line, kafkasMax
}

type outcome struct {
	code   int
	took   time.Duration
	output string
}

// wasTurnedAway reports whether the command has failed because a node serves only a few queries at once.
// One that only warns of that has gone on, and may have made its change.
func (o outcome) wasTurnedAway() bool {
	return o.code != command.ExitOK && slices.ContainsFunc(strings.Split(o.output, "\n"), func(line string) bool {
		return strings.Contains(line, "retry in a second") && !strings.HasPrefix(line, "Warning:")
	})
}

// execute runs a command line, and gives up on one that hangs. With signal, the command gets SIGTERM after the timeout.
func execute(line string, signal bool) outcome {
	var output clitest.LockedBuffer
	signals := make(chan os.Signal, 1)
	if signal {
		time.AfterFunc(timeout, func() { signals <- syscall.SIGTERM })
	}
	env := command.Env{Stdin: strings.NewReader(input), Stdout: &output, Stderr: &output}
	if strings.HasPrefix(line, kafkatools.Prefix) { // Kafka's producer waits for max.block.ms for each record
		env.Stdin = strings.NewReader("v\n")
	}
	env.Interrupted = func() <-chan os.Signal { return signals }
	began, ended := time.Now(), make(chan int, 1)
	go func() {
		ended <- cli.Run(env, strings.Fields(line))
	}()
	code := -1
	select {
	case code = <-ended:
	case <-time.After(kafkasMax + timeout):
	}
	return outcome{code, time.Since(began), output.String()}
}

// prepare creates what the rows work on, and returns the id of the active controller.
func prepare(t *testing.T, dir string) (controller int) {
	for name, text := range map[string]string{
		"empty":                                 "",
		"backup/.keep":                          "",
		"declared.yaml":                         "{topics: {declared: {}}, schemas: {declared-value: {file: order.avsc}}}",
		"order.avsc":                            `"string"`,
		"new/.keep":                             "",
		"offsets.json":                          `{"version": 1, "partitions": [{"topic": "trimmed", "partition": 0, "offset": -1}]}`,
		"before/etc/quire/cluster/cluster.json": podSpec,
		"after/etc/quire/cluster/cluster.json":  podSpec,
		"apply/etc/quire/cluster/cluster.json":  podSpec,
		"apply/etc/quire/apply/topics.yaml":     "topics: {charted: {}}",
		"stop/etc/quire/cluster/cluster.json":   podSpec,
	} {
		path := filepath.Join(dir, name)
		must.Succeed(t, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
	}
	run := func(line string) string {
		got := execute(line, false)
		if got.code != command.ExitOK {
			t.Fatalf("%s: exit %d\n%s", line, got.code, got.output)
		}
		return got.output
	}
	run("classic append " + dir + "/classic/old-0")
	at := " --bootstrap-server " + address(0)
	for _, line := range []string{
		"cluster status --wait",
		"topic create orders configured deleted trimmed grown thinned produced erased forgotten echoed perf",
		"produce orders --key-separator :",
		"produce trimmed --key-separator :",
		"produce erased --key-separator :",
		"erase --topic forgotten --key k1 --yes",
		"group reset --group a --topic orders --to-earliest --yes",
		"group reset --group b --topic orders --to-latest --yes",
		"group reset --group c --topic orders --to-latest --yes",
		"schema register orders-value " + dir + "/order.avsc",
		"schema register deleted-value " + dir + "/order.avsc",
		"user create renewed --generate",
		"user create deleted --generate",
		"acl add deleted --producer --topic deleted",
		"quota set --user deleted --produce 1MiB --yes",
		"backup create file://" + dir + "/backup --topic orders",
		"table run " + dir + "/tables --topics orders --keep 1d --once",
		"cluster status --wait",
	} {
		run(line + at)
	}
	time.Sleep(time.Second) // every node has applied the changes
	_, leader, _ := strings.Cut(run("kafka-metadata-quorum"+at+" describe --status"), "LeaderId:")
	_, err := fmt.Sscan(leader, &controller)
	must.Succeed(t, err)
	return controller
}
