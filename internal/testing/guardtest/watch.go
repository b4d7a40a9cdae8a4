package guardtest

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/guard"
)

// A watcher collects the firings of one test.
type watcher struct {
	test    string
	running context.Context // ends before the test's cleanups run
	stop    context.CancelFunc

	mu           sync.Mutex // guards the fields below
	counts       map[guard.Guard]int
	first        map[guard.Guard]string
	judgesTiming bool
}

// watchers has the *watcher of each running test, by the test's context, which the wrappers of a testing.TB share.
var watchers sync.Map

func watcherOf(t testing.TB) *watcher {
	key := t.Context()
	w := &watcher{test: t.Name(), counts: map[guard.Guard]int{}, first: map[guard.Guard]string{}}
	w.judgesTiming = onSimulatedClock()
	w.running, w.stop = context.WithCancel(key)
	if earlier, found := watchers.LoadOrStore(key, w); found {
		w.stop()
		return earlier.(*watcher)
	}
	t.Cleanup(func() {
		watchers.Delete(key)
		w.judge(t)
	})
	return w
}

// onSimulatedClock relies on testing/synctest, whose times have no monotonic reading.
func onSimulatedClock() bool { return !strings.Contains(time.Now().String(), " m=") }

// JudgeTiming lets the guards of [Unresponsive] fail t on any clock. On the real one, t needs the machine to itself.
func JudgeTiming(t testing.TB) {
	w := watcherOf(t)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.judgesTiming = true
}

func (w *watcher) observe(f guard.Firing) {
	if w.running.Err() != nil { // keeps I3
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.counts[f.Guard] == 0 {
		w.first[f.Guard] = f.Line
		firedIn.add(f.Guard, w.test)
	}
	w.counts[f.Guard]++
}

func (w *watcher) judge(t testing.TB) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, g := range slices.Sorted(maps.Keys(w.counts)) {
		switch {
		case expected(t, g):
		case g == guard.RepeatedRefusal: // keeps I5
		case !w.judgesTiming && slices.Contains(Unresponsive, g): // keeps I4
			t.Logf("the guard %s fired in %s, which a busy machine can cause: %s", g, t.Name(), w.first[g])
		default:
			t.Errorf("the guard %s fired in %s, which does not name it in guardtest.Expect. First of %d: %s",
				g, t.Name(), w.counts[g], w.first[g])
		}
	}
}

// Context returns t's context, for the start of a node or a cluster whose guards t watches.
func Context(t testing.TB) context.Context { return Watch(t.Context(), t) }

// Watch is Context for a start with a context of its own.
func Watch(ctx context.Context, t testing.TB) context.Context {
	return guard.WithObserver(ctx, watcherOf(t).observe)
}

// Logger returns a logger without output, for a part of a node whose guards t watches.
func Logger(t testing.TB) *slog.Logger {
	return guard.NewCounter(watcherOf(t).observe).Logger(slog.DiscardHandler)
}

// Stop ends the watch, for a test that tears its nodes down before it returns. Earlier firings are still judged.
func Stop(t testing.TB) { watcherOf(t).stop() }

// Fired returns how often a guard has fired in what t watches.
func Fired(t testing.TB, g guard.Guard) int {
	w := watcherOf(t)
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.counts[g]
}
