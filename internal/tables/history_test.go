package tables_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/tables/iceberg"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

var errKilled = errors.New("killed")

// An accident happens to a run at one of its calls to the store. It reports whether the run got that far.
type accident func(w *world, b *bucket, at int) (happened bool)

var accidents = map[string]accident{
	"a kill": func(w *world, b *bucket, at int) bool {
		ctx, kill := context.WithCancel(w.Context())
		defer kill()
		calls := 0
		err := w.run(ctx, connection{b, func(call func() error) error {
			calls++
			if calls > at {
				kill()
				return errKilled
			}
			return call()
		}})
		if calls <= at {
			must.Succeed(w, err)
		}
		return calls > at
	},
	// The store's client then repeats the call, so that a conditional write finds its own object.
	"a lost answer": func(w *world, b *bucket, at int) bool {
		calls := 0
		must.Succeed(w, w.run(w.Context(), connection{b, func(call func() error) error {
			calls++
			if calls == at+1 {
				if err := call(); err != nil {
					return err
				}
			}
			return call()
		}}))
		return calls > at
	},
	// The other writer commits until it has deleted the version that the suspended one would create, and all that it has read.
	"a suspension": func(w *world, b *bucket, at int) bool {
		calls := 0
		err := w.run(w.Context(), connection{b, func(call func() error) error {
			calls++
			if calls == at+1 {
				for range 6 {
					w.produce("other")
					w.catchUp(b)
					w.wait(iceberg.Grace)
					w.catchUp(b)
				}
			}
			return call()
		}})
		if err != nil && (calls <= at || !objectstore.Damaged(err)) {
			w.Fatal(err)
		}
		return calls > at
	},
}

// The run erases a key, appends, merges and tidies up. keeps I1, I2, I6
func TestAnAccidentAtEachCallToTheStore(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	for name, happen := range accidents {
		t.Run(name, func(t *testing.T) {
			w, before := newWorld(t, nodes, strings.ReplaceAll(name, " ", "-")), newBucket()
			for i := range 9 {
				w.produce(fmt.Sprint("key-", i), "stays", "stays")
				w.catchUp(before)
			}
			w.erase("key-3")
			w.transact(kgo.TryAbort, "aborted", "aborted")
			w.transact(kgo.TryCommit, "key-3", "new")
			calls := 0
			for happened := true; happened; calls++ {
				if testing.Short() {
					calls += 6
				}
				b := before.clone()
				w.watch(b)
				happened = happen(w, b, calls)
				w.catchUp(b)
				w.checkComplete(b)
			}
			if calls < 50 {
				t.Errorf("the run has only %d calls", calls)
			}
		})
	}
}

// keeps I1, I2, I6
func TestTableHistories(t *testing.T) {
	t.Parallel()
	nodes, often := startCluster(t), seeds.AtLeast(0.3)
	names := []string{"a kill", "a lost answer", "a suspension"}
	tally := seeds.NewTally(t, seeds.Bounds{names[0]: often, names[1]: often, names[2]: often, "an erased row": often})
	for _, seed := range (seeds.Plan{Default: 4, CI: 12, Long: 500}).List() {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			w, b := newWorld(t, nodes, fmt.Sprint("topic-", seed)), newBucket()
			random, seen := rand.New(rand.NewPCG(seed, 0)), map[string]bool{}
			keys := func() (some []string) {
				for range 1 + random.IntN(5) {
					some = append(some, fmt.Sprint("key-", random.IntN(6)))
				}
				return some
			}
			w.watch(b)
			for range 40 {
				switch choice := random.IntN(20); {
				case choice < 6:
					w.produce(keys()...)
				case choice < 8:
					w.transact(random.IntN(2) == 0, keys()...)
				case choice < 9:
					w.erase(keys()[0])
				case choice < 11:
					w.wait(time.Duration(random.IntN(90)) * time.Minute)
				case choice < 18:
					name := names[random.IntN(len(names))]
					seen[name] = accidents[name](w, b, random.IntN(30)) || seen[name]
				default:
					w.catchUp(b)
					w.checkComplete(b)
				}
			}
			w.catchUp(b)
			w.checkComplete(b)
			seen["an erased row"] = len(w.erased) > 0
			tally.Add(seen)
		})
	}
}
