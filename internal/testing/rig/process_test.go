package rig

import (
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestAProcessEndsWithItsTest(t *testing.T) {
	var p *Process
	t.Run("owner", func(t *testing.T) { p = Launch(t, exec.Command("sleep", "3600")) })
	if !p.Exited() {
		t.Error("the process still runs")
	}
}

func TestTheGuardsOfANodeAreWatched(t *testing.T) {
	guardtest.Require(t, guard.LogCorrupt)
	LaunchNode(t, exec.Command("sh", "-c", "echo msg=damage guard=log-corrupt >&2")).AwaitSuccess()
}

// A recorder is a test whose fatal failure is only collected.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestAFailedProcessFailsTheTest(t *testing.T) {
	address := must.ReservePort(t)
	for name, await := range map[string]func(*Process){
		"AwaitListener": func(p *Process) { p.AwaitListener(address) },
		"AwaitSuccess":  (*Process).AwaitSuccess,
		"Stop":          (*Process).Stop,
	} {
		r := &recorder{TB: t}
		p := Launch(r, exec.Command("sh", "-c", "exit 3"))
		p.Wait()
		var test sync.WaitGroup
		test.Go(func() { await(p) })
		test.Wait()
		if !strings.Contains(r.failure, "exit status 3") {
			t.Errorf("%s failed with %q", name, r.failure)
		}
	}
}
