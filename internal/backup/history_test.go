package backup

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/quiretest"
)

// A randomHistory changes the topic t of one node, and backs it up now and then.
type randomHistory struct {
	disk
	random     *rand.Rand
	store      Store
	kind       func(*Cluster) *Cluster
	partitions int32
	written    int
	writer     *kgo.Client // of the open transaction, if any
	rollBack   func()
	backups    []backedUp
	unchecked  int // backups
	erased     []erasedKey
	timeline   int // rises with each rollback
}

type backedUp struct {
	id                       string
	want                     []contents
	topicID                  string
	timeline, erasuresBefore int
}

type erasedKey struct {
	id, key  string
	timeline int
}

// leaveOutErased changes what a backup should have by the requests that the cluster has stored since. keeps I16
func (h *randomHistory) leaveOutErased(b backedUp, got []contents, stored []Erasure) (applied bool) {
	for n, e := range h.erased {
		at := slices.IndexFunc(stored, func(s Erasure) bool { return s.ID == e.id })
		if n < b.erasuresBefore || at < 0 || kmeta.UUID(stored[at].Request.TopicID).String() != b.topicID {
			continue
		}
		hasKey := func(r string) bool { return strings.Contains(r, " "+e.key+"=") }
		for p := range b.want {
			applied = applied || slices.ContainsFunc(b.want[p].Records, hasKey)
			b.want[p].Records = withoutRecords(b.want[p].Records, hasKey)
			if e.timeline != b.timeline { // after a rollback, the request may end before records of the backup
				got[p].Records = withoutRecords(got[p].Records, hasKey)
			}
		}
	}
	return applied
}

func withoutRecords(records []string, drop func(string) bool) []string {
	return slices.Collect(slices.Values(slices.DeleteFunc(records, drop))) // nil if none is left
}

func (h *randomHistory) choose(options ...string) string { return options[h.random.IntN(len(options))] }

func (h *randomHistory) create() {
	h.partitions = 1
	h.createTopic("t", 1, "cleanup.policy=compact", "segment.ms=1000", "min.cleanable.dirty.ratio=0", "delete.retention.ms=1000")
}

func (h *randomHistory) write(c *kgo.Client) {
	for range 1 + h.random.IntN(4) {
		h.written++
		text := h.choose("a", "b", "c", "d", "e")
		if h.random.IntN(4) > 0 {
			text += fmt.Sprintf("=%0100d", h.written)
		}
		produce(h.t, c, "t", h.random.Int32N(h.partitions), text)
	}
}

func (h *randomHistory) writePlain() {
	c := h.newClient()
	defer c.Close()
	h.write(c)
}

func (h *randomHistory) transact() {
	if h.writer == nil {
		h.writer = h.newClient(kgo.TransactionalID("writer"), kgo.TransactionTimeout(15*time.Minute))
		ok(h.t, h.writer.BeginTransaction())
	}
	h.write(h.writer)
	if h.random.IntN(2) == 0 {
		h.endTransaction()
	}
}

func (h *randomHistory) endTransaction() {
	if h.writer == nil {
		return
	}
	ok(h.t, h.writer.EndTransaction(h.t.Context(), h.random.IntN(2) == 0))
	h.writer.Close()
	h.writer = nil
	time.Sleep(100 * time.Millisecond)
}

// eraseKey erases a key from the records that t has now.
func (s *site) eraseKey(id, key string) {
	logs := s.read("t")
	v, err := s.cluster().View(s.t.Context())
	ok(s.t, err)
	digest := erasedkeys.DigestOf(v.ClusterID, []byte(key))
	r := erasedkeys.Request{ID: id, Topic: "t", TopicID: v.Topics["t"].TopicID, Salt: v.ClusterID, Digests: digest[:]}
	for n, p := range logs {
		epoch := erasedkeys.Epoch(v.Topics["t"].Partitions[n].LeaderEpoch)
		r.Ends = append(r.Ends, erasedkeys.Position{Epoch: epoch, Offset: erasedkeys.Offset(p.End)})
	}
	configs, err := r.Configs(metadata.EraseConfigPrefix)
	ok(s.t, err)
	for key, value := range configs {
		s.configure("t", key, value)
	}
}

// backUp notes what the topic holds during a backup. A cleaning beside it would leave that open, so the backup is then not checked.
func (h *randomHistory) backUp() {
	want := h.read("t")
	b, err := Create(h.t.Context(), h.kind(h.cluster()), h.store, CreateOptions{packBytes: 500})
	ok(h.t, err)
	if fmt.Sprint(h.read("t")) == fmt.Sprint(want) {
		h.backups = append(h.backups, backedUp{b.ID, want, b.topic("t").ID, h.timeline, len(h.erased)})
		for _, c := range h.compare(h.store, b.ID) {
			same(h.t, "whether the comparison finds a fault: "+c.Detail, c.Outcome == Different || c.Outcome == Unknown, false)
		}
	} else {
		h.unchecked++
	}
}

func (h *randomHistory) step(n int) {
	switch roll := h.random.IntN(100); {
	case roll < 20:
		h.writePlain()
	case roll < 35:
		h.transact()
	case roll < 53: // the cleaner has its turn
		time.Sleep(3 * time.Second)
		h.writePlain()
		time.Sleep(3 * time.Second)
	case roll < 57:
		h.configure("t", "delete.retention.ms", h.choose("0", "1000", "86400000"))
	case roll < 61:
		h.configure("t", "cleanup.policy", h.choose("compact", "delete", "compact,delete"))
	case roll < 64:
		h.configure("t", "cleanup.policy", "compact,delete")
		partition := h.random.Int32N(h.partitions)
		h.trim("t", partition, h.random.Int64N(h.read("t")[partition].Stable+1))
	case roll < 67:
		e := erasedKey{fmt.Sprint(n), h.choose("a", "b", "c"), h.timeline}
		h.eraseKey(e.id, e.key)
		h.erased = append(h.erased, e)
	case roll < 69:
		h.endTransaction()
		_, err := kadm.NewClient(h.newClient()).CreatePartitions(h.t.Context(), 1, "t")
		ok(h.t, err)
		h.partitions++
	case roll < 70:
		h.endTransaction()
		h.deleteTopic("t")
		h.create()
	case roll < 78:
		h.endTransaction()
		if h.rollBack == nil {
			h.rollBack = h.snapshot()
			return
		}
		h.rollBack()
		h.timeline++
		h.rollBack, h.partitions = nil, int32(len(h.read("t")))
		h.client = h.newClient() // the old one may know another topic id
		h.admin = kadm.NewClient(h.client)
	default:
		h.backUp()
	}
}

// Each backup, restored into another cluster, holds what a consumer found at the source. keeps I5, I7
func TestRandomHistories(t *testing.T) {
	plan := seeds.Plan{Default: 3, CI: 30, Long: 300}
	tally := seeds.NewTally(t, seeds.Bounds{
		"ten checked backups":                                        seeds.AtLeast(0.5),
		"an older backup has an erased key":                          seeds.AtLeast(0.3),
		"exception: three backups beside a cleaning are not checked": seeds.AtMost(0.5),
	})
	for _, seed := range plan.List() {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := &randomHistory{
					disk:   newDisk(t, quiretest.With("log.cleaner.backoff.ms", "1000"), quiretest.With("log.initial.task.delay.ms", "0")),
					random: rand.New(rand.NewPCG(seed, 0)), store: Store{newMemory()},
					kind: sourceKinds[[]string{"this release", "this release", "no revisions"}[seed%3]],
				}
				h.create()
				for n := range 70 {
					h.step(n)
				}
				h.backUp()
				same(t, "whether any backup is checked", len(h.backups) > 0, true)
				reached := map[string]bool{
					"ten checked backups": len(h.backups) >= 10,
					"exception: three backups beside a cleaning are not checked": h.unchecked >= 3,
				}
				newest, err := h.store.Load(t.Context(), "")
				ok(t, err)
				target := newSite(t, 1)
				for _, b := range h.backups {
					target.restore(h.store, RestoreOptions{Backup: b.id, Configs: map[string]string{"cleanup.policy": "delete"}})
					got := target.read("t")
					same(t, "the partitions of backup "+b.id, len(got), len(b.want))
					for n, want := range b.want {
						if want.Stable < want.End { // the restore has aborted a transaction that hid the records behind it
							got[n] = got[n].below(want.Stable)
							got[n].End = want.End
						}
					}
					if h.leaveOutErased(b, got, newest.Erasures) {
						reached["an older backup has an erased key"] = true
					}
					same(t, "backup "+b.id, got, b.want)
					target.deleteTopic("t")
				}
				tally.Add(reached)
			})
		})
	}
}

func (c contents) below(offset int64) contents {
	cut := contents{Start: c.Start, Stable: offset, End: offset}
	for _, r := range c.Records {
		var at int64
		if _, err := fmt.Sscan(r, &at); err != nil || at < offset {
			cut.Records = append(cut.Records, r)
		}
	}
	return cut
}
