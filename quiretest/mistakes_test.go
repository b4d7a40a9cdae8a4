package quiretest_test

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/quiretest"
)

// A recorder is a test that collects its failures.
type recorder struct {
	testing.TB
	failures string
}

func (r *recorder) Errorf(format string, args ...any) { r.failures += fmt.Sprintf(format, args...) }
func (r *recorder) Fatalf(format string, args ...any) { r.Errorf(format, args...); runtime.Goexit() }
func (r *recorder) Fatal(args ...any)                 { r.Fatalf("%s", fmt.Sprint(args...)) }

// fails expects a test or its cleanup to fail with a message.
func fails(t *testing.T, want string, test func(testing.TB)) {
	r := &recorder{TB: t}
	t.Cleanup(func() {
		if !strings.Contains(r.failures, want) {
			t.Errorf("got %q, want %q", r.failures, want)
		}
	})
	var running sync.WaitGroup
	running.Go(func() { test(r) })
	running.Wait()
}

func TestMistakesAreNamed(t *testing.T) {
	fails(t, `"key=value"`, func(t testing.TB) { quiretest.Start(t, quiretest.WithTopic("a", 1, "retention.ms", "1")) })
}

// The first release starts a node on sockets in a bubble.
func TestSocketsInABubbleOnlyWarn(t *testing.T) {
	stderr, err := os.CreateTemp("", "stderr") // Wine 8 fails the cleanup of t.TempDir
	check(t, err)
	t.Cleanup(func() { check(t, os.Remove(stderr.Name())) })
	defer func(real *os.File) { os.Stderr = real; check(t, stderr.Close()) }(os.Stderr)
	os.Stderr = stderr
	synctest.Test(t, func(t *testing.T) { quiretest.Start(t) })
	if text, err := os.ReadFile(stderr.Name()); !strings.Contains(string(text), "OnNetwork") {
		t.Errorf("it printed %q (%v)", text, err)
	}
}

func TestFirstWithTopicWins(t *testing.T) {
	n := quiretest.Start(t, quiretest.WithTopic("a", 2), quiretest.WithTopic("a", 1))
	topics, err := kadm.NewClient(client(t, n)).ListTopics(t.Context())
	if err != nil || len(topics["a"].Partitions) != 2 {
		t.Errorf("%v, %v", topics, err)
	}
}

func TestFaultsSelectANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faults quiretest.Faults
		other, own := faults.Inject(quiretest.Fault{API: kmsg.ListGroups, Node: 1}), faults.Inject(quiretest.Fault{API: kmsg.ListGroups, Node: 2})
		network := quiretest.NewNetwork()
		cluster := quiretest.StartCluster(t, 3, quiretest.OnNetwork(network), quiretest.WithFaults(&faults))
		c, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addrs()...), kgo.Dialer(network.DialContext))
		check(t, err)
		defer c.Close()
		_, err = c.Broker(2).Request(t.Context(), kmsg.NewPtrListGroupsRequest())
		if err != nil || own.Hits() != 1 || other.Hits() != 0 {
			t.Errorf("%d hits for its node, and %d for another: %v", own.Hits(), other.Hits(), err)
		}
	})
}

func killedCluster(t testing.TB) *quiretest.Cluster {
	c := quiretest.StartCluster(t, 3, quiretest.OnNetwork(quiretest.NewNetwork()))
	for id := 1; id <= 3; id++ {
		c.Kill(id)
	}
	return c
}

func TestRestartOfAMinorityFailsEarly(t *testing.T) {
	began := time.Now()
	fails(t, "Restart(1, 2, 3)", func(t testing.TB) { killedCluster(t).WithoutPatience().Restart(1) })
	if took := time.Since(began); took > time.Minute {
		t.Errorf("it took %v", took)
	}
}

func TestSeparateRestartsFormAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := killedCluster(t)
		var restarts sync.WaitGroup
		restarts.Go(func() { c.Restart(1) })
		time.Sleep(10 * time.Second)
		c.Restart(2)
		restarts.Wait()
	})
}
