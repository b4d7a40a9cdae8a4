package ordinary

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
	"github.com/quire-log/quire/internal/testing/seeds"
)

var (
	testedFlag    = flag.String("tested", "", "the binary, release or revision to test; without it, no situation runs")
	controlFlag   = flag.String("control", "", "the binary, release or revision to compare with, instead of the previous release")
	situationFlag = flag.String("situation", "", "situations to run instead of the seeds, separated by semicolons")
	skipsFlag     = flag.String("skips", "", "the features that the host may lack in CI, separated by commas")
	knownFlag     = flag.Bool("known", true, "let the known failures pass")
	jobsFlag      = flag.Int64("jobs", 3, "how many situations run at a time")
)

// The short run aims at five minutes, and the long one at an hour.
const shortSeeds, longSeeds = 14, 120

// onlyTheSuite selects the test of a sandbox.
const onlyTheSuite = "-test.run=^TestSituations$"

// A suite runs situations, each in sandboxes.
type suite struct {
	host            host
	tested, control string // binaries
	// running is held by each run, and exclusively by one that needs the whole machine.
	running sync.RWMutex

	mu      sync.Mutex
	results map[int]string // for the summary, by the index of the situation
}

func TestSituations(t *testing.T) {
	switch probe := feature(os.Getenv(probeVariable)); {
	case probe != "":
		probes[probe](rig.Enter(t))
		return
	case rig.InSandbox():
		play(t)
		return
	case *testedFlag == "":
		t.Skip("make test SUITE=ordinary runs the situations")
	}
	for name := range strings.SplitSeq(*skipsFlag, ",") {
		if name != "" && probes[feature(name)] == nil {
			t.Fatalf("SKIPS has %q, which is none of %s", name, slices.Sorted(maps.Keys(probes)))
		}
	}
	situations := chosenSituations(t, seeds.Plan{Default: shortSeeds, CI: shortSeeds, Long: longSeeds})
	s := &suite{host: probeHost(t, situations), results: map[int]string{}}
	if s.host.lacks[sandboxes] == nil {
		_, previous := releases(t)
		s.tested, s.control = binaryOf(t, *testedFlag), binaryOf(t, cmp.Or(*controlFlag, previous))
	}
	jobs := max(*jobsFlag, 1)
	machine := semaphore.NewWeighted(jobs)
	var running sync.WaitGroup
	for i, situation := range situations {
		share := int64(1)
		if situation.heavy() {
			share = min(jobs, 2)
		}
		must.Succeed(t, machine.Acquire(t.Context(), share))
		running.Go(func() {
			defer machine.Release(share)
			t.Run(situation.String(), func(t *testing.T) { s.test(t, i, situation) })
		})
	}
	running.Wait()
	fmt.Printf("\n%s, with the control %s:\n", s.tested, s.control)
	for _, i := range slices.Sorted(maps.Keys(s.results)) {
		fmt.Println(s.results[i])
	}
}

// chosenSituations puts the heavy ones last, so that few others wait for them.
func chosenSituations(t *testing.T, plan seeds.Plan) []situation {
	var light, heavy []situation
	for text := range strings.SplitSeq(*situationFlag, ";") {
		if strings.TrimSpace(text) != "" {
			s, err := parseSituation(text)
			must.Succeed(t, err)
			light = append(light, s)
		}
	}
	if len(light) > 0 {
		return light
	}
	for _, seed := range plan.List() {
		if s := draw(seed); s.heavy() {
			heavy = append(heavy, s)
		} else {
			light = append(light, s)
		}
	}
	return append(light, heavy...)
}

func (s *suite) test(t *testing.T, index int, situation situation) {
	began := time.Now()
	var remarks []string
	defer func() {
		result := "ok"
		switch {
		case t.Failed():
			result = "FAIL"
		case t.Skipped():
			result = "skip"
		case len(remarks) > 0:
			result = "known"
		}
		title := fmt.Sprintf("%-5s %4.0f s  %s", result, time.Since(began).Seconds(), situation)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.results[index] = strings.Join(append([]string{title}, remarks...), "\n                ")
	}()

	if listed, err := s.host.missing(situation, *skipsFlag); err != nil {
		remarks = strings.Split(err.Error(), "\n")
		if os.Getenv("CI") != "" && !listed {
			remarks = append(remarks, "CI skips only for the features in SKIPS")
			t.Fatal(strings.Join(remarks, "\n"))
		}
		t.Skip(err)
	}
	logs := filepath.Join(golden.Root(t), "bin", "ordinary", strings.NewReplacer(" ", "_", "=", "-").Replace(situation.String()))
	must.Succeed(t, os.RemoveAll(logs))
	t.Log("the logs are in", logs)
	tested := s.player(t, situation, s.tested, filepath.Join(logs, "tested"))
	control := s.player(t, situation, s.control, filepath.Join(logs, "control"))
	for _, f := range judge(tested, control) {
		if f.isKnown() {
			remarks = append(remarks, fmt.Sprintf("%s (%s)", f.name(), f.known))
			continue
		}
		remarks = append(remarks, f.name())
		t.Error(f)
	}
	if t.Failed() {
		t.Logf("to repeat it: make test SUITE=ordinary SITUATION='%s'", situation)
	}
}

// player returns a function that runs a situation once more with a binary.
func (s *suite) player(t *testing.T, situation situation, binary, logs string) func() outcome {
	var runs int
	once := func(turn sync.Locker) (o outcome) {
		turn.Lock()
		defer turn.Unlock()
		runs++
		dir := fmt.Sprint(logs, "-", runs)
		sandbox := rig.StartSandbox(t, dir, s.host.env, onlyTheSuite, "-test.timeout=20m")
		sandbox.Send(order{Situation: situation.String(), Nodes: binary, Previous: s.control, Tools: s.tested})
		sandbox.Receive(&o)
		must.Succeed(t, sandbox.Wait())
		if *knownFlag {
			for _, known := range knownFailures {
				known.mark(situation, o.Findings)
			}
		}
		for _, f := range o.Findings {
			if f.exceeds(0) {
				t.Logf("%s: %s", filepath.Base(dir), f)
			}
		}
		return o
	}
	return func() outcome {
		o := once(s.running.RLocker())
		if binary == s.tested && o.spoiledByOverload() {
			t.Log("the machine was overloaded, so the guards may be right, and the run is repeated alone")
			return once(&s.running)
		}
		return o
	}
}
