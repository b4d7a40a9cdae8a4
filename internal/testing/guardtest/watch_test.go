package guardtest

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/must"
)

// A recorder is a test whose failures are only collected.
type recorder struct {
	testing.TB
	failures string
}

func (r *recorder) Errorf(format string, args ...any) { r.failures += fmt.Sprintf(format, args...) }

func TestOnlyUnexpectedFiringsFailATest(t *testing.T) {
	fence := func(t testing.TB) { guard.Fence.Warn(Logger(t), "fenced") }
	for _, c := range []struct {
		name  string
		fails bool
		test  func(testing.TB)
	}{
		{"expected", false, func(t testing.TB) {
			fence(t)
			Expect(t, guard.Fence)
		}},
		{"expected by a sibling", true, fence},
		{"another is expected", true, func(t testing.TB) {
			Expect(t, guard.Unfit)
			fence(t)
		}},
		{"expected by the teardown", true, func(t testing.TB) {
			fence(t)
			t.Cleanup(func() { Expect(t, guard.Fence) })
		}},
		{"in the teardown", false, func(t testing.TB) { t.Cleanup(func() { fence(t) }) }},
		{"in a line that comes in parts", true, func(t testing.TB) {
			out := Output(t)
			must.Get(io.WriteString(out, "msg=fenced guard=fen"))
			must.Get(io.WriteString(out, "ce\n"))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var r recorder
			synctest.Test(t, func(t *testing.T) {
				r.TB = t
				c.test(&r)
			})
			if strings.Contains(r.failures, "the guard fence fired") != c.fails {
				t.Errorf("failures: %q; want one: %t", r.failures, c.fails)
			}
		})
	}
}

func TestTheRealClockExcusesOnlyUnresponsiveNodes(t *testing.T) {
	for _, judged := range []bool{false, true} {
		var r recorder
		t.Run(fmt.Sprint("judged=", judged), func(t *testing.T) {
			r.TB = t
			if judged {
				JudgeTiming(&r)
			}
			guard.Fence.Warn(Logger(&r), "fenced")
			guard.LogCorrupt.Warn(Logger(&r), "damaged")
		})
		if strings.Contains(r.failures, "fence") != judged || !strings.Contains(r.failures, "log-corrupt") {
			t.Errorf("with timing judged: %t, the failures are %q", judged, r.failures)
		}
	}
}
