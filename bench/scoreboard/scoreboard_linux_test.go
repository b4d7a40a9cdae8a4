package scoreboard

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
)

var (
	binaries = flag.String("binaries", "", "the absolute paths of the binaries to compare, separated by commas")
	wanted   = flag.String("cells", "", "a regular expression for the names of the cells to run")
	parallel = flag.Int("clusters", 6, "the number of clusters that run side by side")
	logs     = flag.String("logs", "", "a directory in which to keep the logs of nodes and clients")
	pings    = flag.String("pings", "", "the absolute path of a directory in which to save the pings that the active controller has judged")
)

// An order tells a sandbox what to measure.
type order struct{ Cell, Binary, Pings string }

// A score is the result of a cell.
type score struct {
	// Late is the share of writes that waited for over a second. StillLate leaves out the first five seconds of each fault.
	Late, StillLate float64
	Longest         time.Duration
	Verdicts        int
	NeedlessMoves   int // the partitions that were taken from healthy brokers
}

func BenchmarkScoreboard(b *testing.B) {
	all := cells()
	if rig.InSandbox() {
		r := rig.Enter(b)
		var o order
		r.Receive(&o)
		chosen := all[slices.IndexFunc(all, func(c cell) bool { return c.name() == o.Cell })]
		c := startCluster(b, r, o.Binary, chosen.fsync)
		s := chosen.measure(c)
		if o.Pings != "" {
			savePings(b, c.ReadFile(c.nodes[2].log.Name()), o.Pings, o.Cell)
		}
		r.Send(s)
		return
	}
	if *binaries == "" || os.Geteuid() != 0 {
		b.Skip("the scoreboard needs root and -binaries")
	}
	names, err := regexp.Compile(*wanted)
	must.Succeed(b, err)
	fmt.Println("\n| Cell | Binary | Over 1 s | After 5 s | Longest wait | Verdicts | Needless moves |\n|---|---|---|---|---|---|---|")
	var running sync.WaitGroup
	slots := make(chan struct{}, max(*parallel, 1))
	for _, c := range slices.DeleteFunc(all, func(c cell) bool { return !names.MatchString(c.name()) }) {
		for binary := range strings.SplitSeq(*binaries, ",") {
			slots <- struct{}{}
			dir := filepath.Join(cmp.Or(*logs, b.TempDir()), filepath.Base(binary), c.name())
			sandbox := rig.StartSandbox(b, dir, nil, "-test.run=^$", "-test.bench=Scoreboard", "-test.benchtime=1x")
			running.Go(func() {
				printScore(b, sandbox, order{c.name(), binary, *pings})
				<-slots
			})
			time.Sleep(time.Second) // starts that coincide would take CPU time from the running cells
		}
	}
	running.Wait()
}

func printScore(b *testing.B, sandbox *rig.Sandbox, o order) {
	var s score
	sandbox.Send(o)
	sandbox.Receive(&s)
	if err := sandbox.Wait(); err != nil {
		b.Errorf("%+v: %v", o, err)
		return
	}
	fmt.Printf("| %s | %s | %.1f%% | %.1f%% | %.1f s | %d | %d |\n",
		o.Cell, filepath.Base(o.Binary), 100*s.Late, 100*s.StillLate, s.Longest.Seconds(), s.Verdicts, s.NeedlessMoves)
}
