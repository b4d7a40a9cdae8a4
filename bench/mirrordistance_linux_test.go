package bench

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
)

// BenchmarkDistantMirror measures the first copy from a source on a local link, and on one with a round trip of 80 ms.
func BenchmarkDistantMirror(b *testing.B) {
	if rig.InSandbox() {
		measureDistances(b, rig.Enter(b))
		return
	}
	if os.Geteuid() != 0 {
		b.Skip("the delayed link needs root")
	}
	quire, err := program()
	must.Succeed(b, err)
	reportRounds(b, func() []figure {
		var rates [2]float64
		round := rig.StartSandbox(b, b.TempDir(), []string{"QUIRE=" + quire},
			"-test.run=^$", "-test.bench=^BenchmarkDistantMirror$", "-test.benchtime=1x")
		round.Receive(&rates)
		must.Succeed(b, round.Wait())
		return []figure{{"local MB/s", rates[0]}, {"distant MB/s", rates[1]}}
	})
}

func measureDistances(b *testing.B, r *rig.Rig) {
	host, source := r.NewNetwork().AddHost(), newCluster(b, "quire", 1)
	source.nodes[0].addr = host.IP + ":9092"
	source.set(fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://127.0.0.1:%d\n", source.nodes[0].addr, source.port))
	source.beforeLaunch = func(_ int, process *exec.Cmd) {
		onHost := host.Command(b.Context(), process.Args...)
		process.Path, process.Args = onHost.Path, onHost.Args
	}
	source.start(0)
	source.create("t", mirrorPartitions, 0, "max.message.bytes=2000000")
	(&mirrorPair{source: source}).writeBacklog(record.None)
	copyAll := func() (megabytesPerSecond float64) {
		p := &mirrorPair{source: source, target: newClusterAt(b, "quire", 1, basePort+100)}
		p.target.start(0)
		kill := r.Start(p.quireMirror())
		p.target.await(func(context.Context) bool { // the checks at the start take many round trips
			_, err := os.Stat(filepath.Join(p.target.dir, "0", "t-0"))
			return err == nil
		})
		began := time.Now()
		p.awaitCopy("t")
		megabytesPerSecond = mirrorBacklog / 1e6 / time.Since(began).Seconds()
		kill()
		p.target.kill(0)
		r.Must(os.RemoveAll(p.target.dir))
		return megabytesPerSecond
	}
	local := copyAll()
	host.Delay(80 * time.Millisecond)
	host.UseLargeFrames()
	r.Send([2]float64{local, copyAll()})
}
