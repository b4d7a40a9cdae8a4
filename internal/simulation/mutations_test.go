package simulation

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

var runMutations = flag.Bool("mutations", false, "check that the seeds fail when a safety rule is compiled out")

// TestMutations shows that the simulation can fail. It builds it again with one rule removed from the
// production code. Without -mutations it only checks that the rules are still where it looks for them.
func TestMutations(t *testing.T) {
	for _, m := range []struct{ rule, file, with, without string }{
		{"the high watermark waits for the ISR", "replica/isr.go", "hw = min(hw, f.LogEnd)", ""},
		{"followers truncate by leader epoch", "replica/follower.go", "at.lastEpoch = s.log.EpochAt(at.end - 1)", ""},
		{"only a complete replica is elected", "controller/partitionchange.go", "ch.unclean && i >= 0", "i >= 0"},
		{"an unclean restart leaves the ELR", "controller/registration.go", "leave(r.BrokerID, !clean)", "leave(r.BrokerID, !clean && false)"},
		{"a dead raft connection is replaced", "peer/stream.go", "func() { s.probe(kind) }", "func() {}"},
		{"a silent connection is replaced", "peer/silence.go", "if r.limit > 0 {", "if false {"},
		{"witnesses confirm a suspicion", "liveness/monitor.go", "case c.reports[thisNode] == reached || m.reported(c, reached): // keeps I5\n\t\treturn false", "case true:\n\t\treturn true"},
		{"a stalled broker gives up leadership", "controller/sessions.go", "c.relieveStalled()", ""},
		{"a vote is stored before it is sent", "quorum/electionstate.go", "(next.VotedID < 0 || next.VotedID == stored.vote()) && (!leads || stored.LeaderID == q.o.NodeID)", "true || !leads"},
		{"metadata is flushed before it is acknowledged", "quorum/drive.go", "q.log.Flush()", "error(nil)"},
		{"voters count from their append", "quorum/write.go", "q.changeVoters()", "q.log.Commit(q.log.End())"},
	} {
		t.Run(m.rule, func(t *testing.T) {
			must := (&cluster{t: t}).must
			original, err := filepath.Abs(filepath.Join("..", m.file))
			must(err)
			source, err := os.ReadFile(original)
			must(err)
			if n := bytes.Count(source, []byte(m.with)); n != 1 {
				t.Fatalf("%s has %q %d times", m.file, m.with, n)
			}
			if !*runMutations {
				return
			}
			mutated, overlay := filepath.Join(t.TempDir(), "mutated.go"), filepath.Join(t.TempDir(), "overlay.json")
			replace, err := json.Marshal(map[string]any{"Replace": map[string]string{original: mutated}})
			must(err)
			must(os.WriteFile(mutated, bytes.Replace(source, []byte(m.with), []byte(m.without), 1), 0o600))
			must(os.WriteFile(overlay, replace, 0o600))
			out, _ := exec.Command("go", "test", "-vet=off", "-tags", "invariants", "-overlay", overlay, "-failfast", "-v", "-run", "Seeds", ".", "-seeds", "300").CombinedOutput()
			violation := regexp.MustCompile("(SAFETY|LIVENESS): .{0,100}").Find(out)
			if violation == nil {
				t.Fatalf("no seed reports a violation:\n%.2000s", out)
			}
			t.Logf("after %d seeds: %s", bytes.Count(out, []byte("=== RUN   TestSeeds/")), violation)
		})
	}
}
