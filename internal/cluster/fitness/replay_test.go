package fitness

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/must"
)

// A tick is what the judge of a real cluster was given in one step, with the verdicts that were stored by then.
type tick struct {
	Local   int32
	Brokers []Broker
}

func readTicks(t *testing.T, file string) (all []tick) {
	lines, err := zstd.DecodeTo(nil, must.Get(os.ReadFile(file)))
	must.Succeed(t, err)
	for line := range bytes.Lines(lines) {
		var next tick
		must.Succeed(t, json.Unmarshal(line, &next))
		all = append(all, next)
	}
	return all
}

// The files are runs of bench/scoreboard. docs/contributors/benchmarks.md says how to record them.
// The judge gets their reports, but goes by its own verdicts. Those must begin and end about when the recorded ones did.
func TestRecordedRuns(t *testing.T) {
	files := must.Get(filepath.Glob("testdata/*.jsonl.zst"))
	if len(files) == 0 {
		t.Fatal("no recordings")
	}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".jsonl.zst")
		t.Run(name, func(t *testing.T) {
			recorded, replayed := replay(readTicks(t, file))
			t.Logf("recorded %v, replayed %v", recorded, replayed)
			if strings.HasPrefix(name, "healthy") && len(replayed) > 0 {
				t.Error("a verdict on a healthy broker")
			}
			if !slices.EqualFunc(recorded, replayed, change.resembles) {
				t.Error("the verdicts differ")
			}
		})
	}
}

// A change is the beginning or the end of a verdict.
type change struct {
	broker int32
	unfit  bool
	at     time.Duration
	// ownDisk means that it is about the disk of the recording voter, which then takes long to store it.
	ownDisk bool
}

func (c change) String() string {
	return fmt.Sprintf("broker %d unfit=%v at %v", c.broker, c.unfit, c.at)
}

// resembles reports whether a recorded change is about the same as a replayed one.
func (c change) resembles(replayed change) bool {
	later := c.at - replayed.at
	inTime := later.Abs() <= time.Second || (c.ownDisk && later > 0)
	return c.broker == replayed.broker && c.unfit == replayed.unfit && inTime
}

// A timeline has the changes of all brokers, the first one first.
type timeline []change

func (tl *timeline) note(b Broker, local int32, at time.Duration) {
	wasUnfit := false
	for _, c := range *tl {
		if c.broker == b.ID {
			wasUnfit = c.unfit
		}
	}
	if b.unfit() != wasUnfit {
		*tl = append(*tl, change{b.ID, b.unfit(), at, b.ID == local && b.Verdict.Cause == metadata.UnfitDisk})
	}
}

func replay(ticks []tick) (recorded, replayed timeline) {
	judge, verdicts := NewJudge(patience), map[int32]metadata.Unfitness{}
	for _, tick := range ticks {
		for i := range tick.Brokers {
			b := &tick.Brokers[i]
			recorded.note(*b, tick.Local, judge.now)
			b.Verdict = verdicts[b.ID]
			replayed.note(*b, tick.Local, judge.now)
		}
		judge.Observe(step, tick.Brokers)
		if v, due := judge.Next(); due {
			verdicts[v.Broker] = v.Unfitness
		}
	}
	return recorded, replayed
}
