package records_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/golden"
	_ "github.com/quire-log/quire/internal/testing/guardtest" // watches the nodes of quiretest
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

const (
	// killVariable makes the test binary a quire that dies after that many requests which change a cluster.
	killVariable = "QUIRE_TEST_DIE_AFTER"
	killedCode   = 99
)

func TestMain(m *testing.M) {
	steps, err := strconv.ParseInt(os.Getenv(killVariable), 10, 64)
	if err != nil {
		os.Exit(m.Run())
	}
	changes := []kmsg.Key{
		kmsg.CreateTopics, kmsg.IncrementalAlterConfigs, kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.Produce,
		kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn,
	}
	var sent atomic.Int64
	beforeEachRequest(func(c net.Conn, key kmsg.Key, request []byte) {
		if slices.Contains(changes, key) && sent.Add(1) == steps {
			if must.Get(c.Write(request)); key == kmsg.InitProducerID { // served late, it would fence the next run
				must.Get(c.Read(make([]byte, 1)))
			}
			os.Exit(killedCode)
		}
	})
	os.Exit(cli.Main(os.Args, os.Stdin, os.Stdout, os.Stderr))
}

// beforeEachRequest watches the new clients of the whole process.
func beforeEachRequest(hook func(net.Conn, kmsg.Key, []byte)) (restore func()) {
	return client.UseNetwork(func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return hookedConn{c, hook}, nil
	})
}

type hookedConn struct {
	net.Conn
	hook func(net.Conn, kmsg.Key, []byte)
}

func (c hookedConn) Write(request []byte) (int, error) {
	if len(request) >= 6 && int(binary.BigEndian.Uint32(request)) == len(request)-4 {
		c.hook(c.Conn, kmsg.Key(binary.BigEndian.Uint16(request[4:])), request)
	}
	return c.Conn.Write(request)
}

// A site runs commands against one cluster.
type site struct {
	*testing.T
	address string
}

func newSite(t *testing.T, options ...quiretest.Option) site {
	options = append(options, quiretest.With("offsets.topic.num.partitions", "1"),
		quiretest.With("transaction.state.log.num.partitions", "1"))
	return site{t, quiretest.Start(t, options...).Addr()}
}

func (s site) arguments(line string) []string {
	return strings.Fields(line + " --bootstrap-server " + s.address)
}

// pipe checks the exit code, and that the output has each of some texts. It returns standard output.
func (s site) pipe(stdin, line string, code int, texts ...string) string {
	s.Helper()
	var stdout, stderr clitest.LockedBuffer
	got := cli.Main(s.arguments("quire "+line), strings.NewReader(stdin), &stdout, &stderr)
	both := stdout.String() + stderr.String()
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(both, text) }) {
		s.Errorf("%s: code %d, want %d and %q in:\n%.2000s", line, got, code, texts, both)
	}
	if strings.Contains(stderr.String(), "SECRET") {
		s.Errorf("%s gives a value away: %s", line, stderr.String())
	}
	return stdout.String()
}

func (s site) run(line string, code int, texts ...string) string {
	s.Helper()
	return s.pipe("", line, code, texts...)
}

// committed returns the output of quire consume, once the markers of all transactions that have ended are written.
func (s site) committed(topicAndFlags string) string {
	s.Helper()
	topic, _, _ := strings.Cut(topicAndFlags, " ")
	a := must.Get(client.NewAdmin(client.Unobserved, client.Properties{"bootstrap.servers": s.address}, "test"))
	defer a.Close()
	var partitions []client.TopicPartition
	for _, p := range must.Get(a.View(s.Context(), topic)).Topics[topic].Partitions {
		partitions = append(partitions, client.TopicPartition{Topic: topic, Partition: p.Partition})
	}
	must.Eventually(s, "topic "+topic+" has no open transaction", func() bool {
		ends := must.Get(a.Bounds(s.Context(), partitions, client.HighWatermark, nil))
		return slices.Equal(ends, must.Get(a.Bounds(s.Context(), partitions, client.LastStable, nil)))
	})
	return s.run("consume "+topicAndFlags, 0)
}

// has checks the records of a topic, whatever their order.
func (s site) has(topicAndFlags string, want ...string) {
	s.Helper()
	if got := slices.Sorted(strings.FieldsSeq(s.committed(topicAndFlags))); !slices.Equal(got, want) {
		s.Errorf("%s: got %q, want %q", topicAndFlags, got, want)
	}
}

// dies reports whether a command has got as far as a step, and has died there.
func (s site) dies(step int, line string) bool {
	s.Helper()
	child := exec.CommandContext(s.Context(), must.Get(os.Executable()), s.arguments(line)...)
	child.Env = append(os.Environ(), fmt.Sprint(killVariable, "=", step))
	out, err := child.CombinedOutput()
	if err != nil && child.ProcessState.ExitCode() != killedCode {
		s.Fatalf("%s: %v: %s", line, err, out)
	}
	return err != nil
}

func (s site) transactor(id string) *kgo.Client {
	cl := must.Get(kgo.NewClient(kgo.SeedBrokers(s.address), kgo.TransactionalID(id), kgo.MaxBufferedRecords(1<<20)))
	s.Cleanup(cl.Close)
	return cl
}

// byKey groups lines of keys and values, and keeps their order.
func byKey(lines string, keep func(value string) bool) map[string][]string {
	values := map[string][]string{}
	for line := range strings.Lines(lines) {
		if key, value, _ := strings.Cut(line, "\t"); keep(value) {
			values[key] = append(values[key], value)
		}
	}
	return values
}

func TestACopyThatIsKilledAnywhereHasEachRecordOnceAndInOrder(t *testing.T) {
	golden.SkipIfShort(t)
	s, random := newSite(t, quiretest.WithTopic("t", 3)), rand.New(rand.NewPCG(1, 1))
	producer := s.transactor("filler")
	for i, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		records := make([]*kgo.Record, map[kgo.TransactionEndTry]int{kgo.TryCommit: 30_000, kgo.TryAbort: 500}[end])
		for n := range records {
			value := fmt.Appendf(nil, `{"n":"%d-%d","kind":%d}`, i, n, random.IntN(10))
			records[n] = &kgo.Record{Topic: "t", Key: fmt.Append(nil, random.IntN(50)), Value: value}
		}
		must.Succeed(t, producer.BeginTransaction())
		must.Succeed(t, producer.ProduceSync(t.Context(), records...).FirstErr())
		must.Succeed(t, producer.EndTransaction(t.Context(), end))
	}
	source, deaths := s.committed("t --show key,value"), 0
	// A whole run has about 20 steps. Each copy is killed at the next, and once more at any.
	for step, died := 1, true; died && !t.Failed(); step += golden.Scale(1+random.IntN(3), 1) {
		target := fmt.Sprint("copy-", step)
		line, keep := "copy t "+target, func(string) bool { return true }
		if random.IntN(2) == 0 {
			s.run(fmt.Sprint("topic create -p ", 1+random.IntN(5), " ", target), 0)
		}
		if random.IntN(2) == 0 {
			line, keep = line+" --where kind>0", func(value string) bool { return !strings.Contains(value, `"kind":0`) }
		}
		if died = s.dies(step, line); died {
			deaths++
		}
		s.dies(1+random.IntN(15), line)
		s.run(line, 0)
		s.run(line, 0, "Copied 0 records")
		got, want := byKey(s.committed(target+" --show key,value"), func(string) bool { return true }), byKey(source, keep)
		for key, values := range want {
			if !slices.Equal(got[key], values) || len(got) != len(want) {
				t.Fatalf("step %d, %q: key %s has %d records, want %d in order", step, line, key, len(got[key]), len(values))
			}
		}
		s.run("topic delete --yes "+target, 0)
	}
	if deaths < 5 {
		t.Errorf("only %d runs were killed", deaths)
	}
}

func TestAnErasureDuringACopyReachesTheTarget(t *testing.T) {
	for name, next := range map[string]kmsg.Key{"after the reading": kmsg.DescribeConfigs, "during the writing": kmsg.Produce} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, quiretest.WithTopic("t", 1))
			s.pipe("ann:1\nbob:2\n", "produce t -K :", 0)
			var fetched, erased atomic.Bool
			defer beforeEachRequest(func(_ net.Conn, key kmsg.Key, _ []byte) {
				if key == kmsg.Fetch {
					fetched.Store(true)
				} else if key == next && fetched.Load() && !erased.Swap(true) {
					s.run("erase --topic t --key ann --yes", 0, "No copy is left in topic u")
				}
			})()
			if next == kmsg.Produce {
				s.run("copy t u", 1, "repeat the erasure")
				s.run("erase --topic t --key ann --yes", 0, "No copy is left in topic u")
			}
			s.run("copy t u", 0, "Copied 1 record")
			s.has("u --show key", "bob")
			if all := s.run("consume u --show key --uncommitted", 0); strings.Contains(all, "ann") {
				t.Errorf("the log has the keys %q", all)
			}
		})
	}
}
