package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/testing/golden"
)

var errCrashed = errors.New("crashed")

// atEveryStep runs try with a hook that crashes at the first call of the store or the cluster, then at the second, and so on
// until a run gets through. The call is lost, takes effect, or tears its object; all later ones are lost.
func atEveryStep(t *testing.T, try func(ctx context.Context, h hook) (check func())) {
	for step, crashed := 1, true; crashed; step++ {
		for _, fate := range []string{"lost", "done", "torn"} {
			ctx, cancel := context.WithCancel(t.Context())
			var mu sync.Mutex
			calls, at := 0, ""
			check := try(ctx, func(what string, call func() error) error {
				mu.Lock()
				calls++
				n := calls
				if n == step {
					at = what
				}
				mu.Unlock()
				switch {
				case n < step:
					return call()
				case n == step && fate == "done":
					_ = call() // nobody learns the result
				case n == step && fate == "torn":
					cancel()
					return errTorn
				}
				cancel()
				return errCrashed
			})
			cancel()
			t.Logf("step %d, %q, is %s", step, at, fate)
			check()
			if crashed = calls >= step; fate == "done" && !strings.HasPrefix(at, "put") {
				break
			}
		}
	}
}

// history writes seeded records, transactions and offsets to topic t. It leaves a transaction open, and returns its producer.
func (s *site) history(seed uint64) *kgo.Client {
	random, c := rand.New(rand.NewPCG(seed, 0)), s.newClient(kgo.TransactionalID(fmt.Sprint(seed)))
	for range 3 {
		s.fill("t", random.Int32N(2), 1+random.IntN(3))
		ok(s.t, c.BeginTransaction())
		produce(s.t, c, "t", 0, "k=txn")
		produce(s.t, c, "t", 1, "k=txn")
		ok(s.t, c.EndTransaction(s.t.Context(), random.IntN(2) == 0))
	}
	s.commit("g", "t", 0, 1+random.Int64N(3))
	ok(s.t, c.BeginTransaction())
	produce(s.t, c, "t", random.Int32N(2), "k=open")
	return c
}

func (s *site) abort(c *kgo.Client) {
	ok(s.t, c.EndTransaction(s.t.Context(), kgo.TryAbort))
	time.Sleep(time.Second)
}

func TestCreateCrashesAtEveryStep(t *testing.T) {
	golden.LeaveToCI(t)
	bubble(t, func(t *testing.T) {
		s, base := newSite(t, 1), newMemory()
		s.createTopic("t", 2)
		s.abort(s.history(1))
		first := s.backUp(Store{base})
		s.abort(s.history(2))
		want, whole := s.read("t"), s.backUp(Store{base.clone()})
		resumed := false
		atEveryStep(t, func(ctx context.Context, h hook) func() {
			store := Store{base.clone()}
			_, err := Create(ctx, s.hooked(h), hooked(store, h), small)
			return func() {
				good := checkGood(t, store)
				if good[0] != first.ID || err == nil && len(good) != 2 {
					t.Fatalf("after %v the good backups are %v", err, good)
				}
				same(t, "the newest good backup", len(good) == 1 || slices.Equal(values(s.copyOf(store, "", "t")...), values(want...)), true)
				time.Sleep(coordinator.PauseMax)
				ok(t, prune(t.Context(), store))
				b := s.backUp(store)
				resumed = resumed || len(good) == 1 && b.Parent != first.ID && b.Written < whole.Written
				ok(t, prune(t.Context(), store))
				same(t, "the next backup", s.copyOf(store, "", "t"), want)
			}
		})
		same(t, "whether a backup continued an unfinished one", resumed, true)
	})
}

func TestRestoreCrashesAtEveryStep(t *testing.T) {
	golden.LeaveToCI(t)
	bubble(t, func(t *testing.T) {
		s, target, store := newSite(t, 1), newSite(t, 1), Store{newMemory()}
		s.createTopic("t", 2)
		open := s.history(3)
		s.trim("t", 1, 1)
		first := s.backUp(store)
		ok(t, open.EndTransaction(t.Context(), kgo.TryCommit)) // where the first backup's restore puts an abort marker
		open = s.history(4)
		s.backUp(store)
		s.abort(open)
		want, offset := s.read("t"), strings.Replace(s.committed("g", "t")[0], " 7 ", " -1 ", 1)
		for _, id := range []string{"", first.ID} {
			atEveryStep(t, func(ctx context.Context, h hook) func() {
				_, err := restore(ctx, target.hooked(h), hooked(store, h), RestoreOptions{Backup: id})
				return func() {
					topics, describeErr := target.cluster().Describe(t.Context(), target.Addr(1))
					ok(t, describeErr)
					topic, exists := topics["t"]
					opened := exists && topic.Origin == nil
					same(t, "whether a success left the topic closed", err == nil && !opened, false)
					if !opened {
						target.restore(store, RestoreOptions{})
					}
					if !opened || id == "" {
						same(t, "the topic", target.read("t"), want)
						same(t, "the group", target.committed("g", "t")[0], offset)
					}
					target.deleteTopic("t")
				}
			})
		}
	})
}

// twoGenerations returns a store with two backups that share no pack, and the source has more.
func twoGenerations(t *testing.T) (*site, *memory) {
	s, m := newSite(t, 1), newMemory()
	s.createTopic("t", 1)
	s.fill("t", 0, 5)
	s.backUp(Store{m})
	s.trim("t", 0, 5)
	s.fill("t", 0, 5)
	s.backUp(Store{m})
	s.fill("t", 0, 5)
	return s, m
}

func TestPruneCrashesAtEveryStep(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, base := twoGenerations(t)
		kept := checkGood(t, Store{base})[1]
		atEveryStep(t, func(ctx context.Context, h hook) func() {
			m := base.clone()
			_ = prune(ctx, hooked(Store{m}, h)) // the check says what counts
			return func() {
				same(t, "whether the newest is good", slices.Contains(checkGood(t, Store{m}), kept), true)
				ok(t, prune(t.Context(), Store{m}))
				same(t, "the good backups", checkGood(t, Store{m}), []string{kept})
				same(t, "what is left of others", slices.DeleteFunc(slices.Collect(maps.Keys(m.objects)), func(key string) bool { return strings.Contains(key, kept) }), []string{})
			}
		})
	})
}

// At each of a backup's calls of the store, a full backup runs and a prune removes all the others, the parent too.
func TestPruneAndSecondBackupBesideABackup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, base := twoGenerations(t)
		want := s.read("t")
		for step, reached := 1, true; reached; step++ {
			store := Store{base.clone()}
			reached = false
			b, err := Create(t.Context(), s.cluster(), hooked(store, before("", step, func() {
				reached = true
				time.Sleep(time.Minute)
				_, err := Create(t.Context(), s.cluster(), store, CreateOptions{Full: true})
				if err = errors.Join(err, prune(t.Context(), store)); err != nil {
					t.Error(err)
				}
			})), small)
			good := checkGood(t, store)
			if err != nil { // it was finished, and so not kept
				fails(t, err, "was pruned while it ran")
			} else if slices.Contains(good, b.ID) {
				same(t, "the backup", s.copyOf(store, b.ID, "t"), want)
			}
			same(t, "the newest backup", s.copyOf(store, "", "t"), want)
		}
	})
}

// At each of a prune's calls of the store, a backup starts and gets as far as its manifest.
func TestBackupBesideAPrune(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, base := twoGenerations(t)
		for step, reached := 1, true; reached; step++ {
			store, waits, pruned, result := Store{base.clone()}, make(chan struct{}), make(chan struct{}), make(chan error, 1)
			reached = false
			ok(t, prune(t.Context(), hooked(store, before("", step, func() {
				reached = true
				go func() {
					_, err := Create(t.Context(), s.cluster(), hooked(store, func(what string, call func() error) error {
						if strings.HasPrefix(what, "put") && strings.HasSuffix(what, manifestName) {
							close(waits)
							<-pruned
						}
						return call()
					}), small)
					result <- err
				}()
				<-waits
			}))))
			if close(pruned); reached {
				ok(t, <-result)
				same(t, "the number of good backups", len(checkGood(t, store)), 2)
			}
		}
	})
}

func TestAbandonedBackupCannotFinish(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, m := twoGenerations(t)
		_, err := Create(t.Context(), s.cluster(), hooked(Store{m}, func(what string, call func() error) error {
			if strings.HasSuffix(what, doneName) {
				all, err := Store{m}.Backups(t.Context())
				ok(t, err)
				_, err = Store{m}.Prune(t.Context(), Expired(all, 5, 0, time.Now().Add(abandonedAfter+time.Hour)))
				ok(t, err)
			}
			return call()
		}), small)
		fails(t, err, "was pruned while it ran")
		same(t, "the number of good backups", len(checkGood(t, Store{m})), 2)
	})
}

func TestDamageIsFound(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, base := twoGenerations(t)
		newest, err := Store{base}.Load(t.Context(), "")
		ok(t, err)
		for _, key := range []string{packKey(newest.Packs[0].Name), runKey(newest.ID, manifestName)} {
			for _, flipped := range []bool{false, true} {
				m := base.clone()
				if delete(m.objects, key); flipped {
					m.objects[key] = slices.Clone(base.objects[key])
					m.objects[key][len(m.objects[key])/2]++
				}
				manifest, err := Store{m}.Load(t.Context(), "")
				if err == nil {
					problems, _ := Store{m}.Verify(t.Context(), manifest, Transfer{})
					err = errors.Join(problems...)
				}
				fails(t, err, key)
				_, err = restore(t.Context(), s.cluster(), Store{m}, RestoreOptions{Topics: map[string]string{"t": "u"}})
				fails(t, err, key)
				if flipped && strings.HasPrefix(key, packsDir) { // only reading it shows that
					s.checkClosed("u")
					s.deleteTopic("u")
					continue
				}
				all, err := Store{m}.Backups(t.Context())
				ok(t, err)
				same(t, "the state", all[1].State, Damaged)
				same(t, "what expires", len(Expired(all, 1, 0, time.Now())), 0)
				s.backUp(Store{m})
				ok(t, prune(t.Context(), Store{m}))
				same(t, "the next backup", s.copyOf(Store{m}, checkGood(t, Store{m})[0], "t"), s.read("t"))
			}
		}
	})
}
