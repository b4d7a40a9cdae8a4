package everycommand

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// The only replica of a partition is frozen for long enough that commands call its broker silent.
func TestCommandsUseABrokerThatAnswersAgain(t *testing.T) {
	skipWithoutTags(t)
	for name, fencing := range map[string]bool{"not fenced": false, "fenced": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { useReturningBroker(t, fencing) })
		})
	}
}

func useReturningBroker(t *testing.T, fencing bool) {
	t.Cleanup(func() { time.Sleep(time.Minute) }) // a client's late lookups end by their own timeouts
	c := startCluster(t, fencing)
	defer client.UseNetwork(c.dial)()
	paused := (prepare(t, t.TempDir()) + 1) % nodes
	server := " --bootstrap-server " + address((paused+1)%nodes)
	succeed := func(line string) {
		if got := execute(line+server, false); got.code != command.ExitOK {
			t.Errorf("%s has failed after %v:\n%s", line, got.took, got.output)
		}
	}
	for _, topic := range []string{"read", "written"} {
		succeed(fmt.Sprint("kafka-topics --create --topic ", topic, " --replica-assignment ", paused))
		succeed("produce " + topic)
	}

	const frozenFor = 6500 * time.Millisecond
	guardtest.Expect(t, guardtest.Unresponsive...)
	c.frozen[paused].shut.Store(true)
	var running sync.WaitGroup
	for _, line := range []string{"produce written", "consume read --count 1", "topic trim written --before 1 --yes"} {
		running.Go(func() {
			got := execute(line+" --timeout 15s"+server, false)
			// A command may send its first Metadata request to the frozen broker. If that is fenced meanwhile, the command then finds
			// the partition without a leader, and rightly fails. It must say so, and work once the broker is back.
			switch {
			case got.code == command.ExitOK:
			case fencing && got.took <= frozenFor+diagnosisMax && strings.Contains(got.output, "no leader"):
				time.Sleep(frozenFor + timeout)
				succeed(line)
			default:
				t.Errorf("%s has failed after %v:\n%s", line, got.took, got.output)
			}
		})
	}
	time.Sleep(frozenFor)
	c.frozen[paused].open()
	running.Wait()
}

func TestAWaitLastsItsWholeTimeout(t *testing.T) {
	skipWithoutTags(t)
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) })
		defer client.UseNetwork(startCluster(t, true).dial)()
		for _, wait := range []time.Duration{4 * time.Second, 5 * time.Second, time.Minute} {
			got := execute(fmt.Sprint("cluster status --wait --brokers 4 --timeout ", wait, " --bootstrap-server ", address(0)), false)
			if got.code != command.ExitFailure || got.took < wait*9/10 {
				t.Errorf("a wait of %v has ended after %v:\n%s", wait, got.took, got.output)
			}
		}
	})
}
