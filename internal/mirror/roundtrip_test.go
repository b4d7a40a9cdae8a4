package mirror_test

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/quiretest"
)

// A model is what the main cluster would have if all work had been done there.
type model struct {
	values   []string                     // of t, in any order
	newest   map[string]string            // of the compacted topic c, by key
	configs  map[string]map[string]string // by topic
	unread   map[string][]string          // by group, the values of t that it must still get
	schemas  map[string]string            // the name of a field, by id
	users    []string
	archived []string // the keys of the topic "archive", which equal their values
}

// A roundTripHistory rehearses, switches and fails over, while the mirrors of both directions run or are killed.
type roundTripHistory struct {
	t             *testing.T
	main, standby *place
	out, back     *pair
	random        *rand.Rand
	restarts      *rand.Rand // apart from random, so that restarts do not change which steps a seed takes
	disk          *rand.Rand // likewise
	want          model
	count         int
	named         string // the warnings of all commands
	reached       map[string]bool
}

var trippedTopics = []string{"t", "c"}

func (h *roundTripHistory) next(prefix string) string {
	h.count++
	return fmt.Sprint(prefix, h.count, "x")
}

func (h *roundTripHistory) write(at *place, m *model) {
	writer, commit := at.client, true
	if h.random.IntN(3) == 0 {
		writer, commit = at.begin("writer"), h.random.IntN(3) > 0
	}
	key, value := fmt.Sprint(h.random.IntN(3)), h.next("v")
	for _, topic := range trippedTopics {
		produce(h.t, writer, topic, 0, key+"="+value)
	}
	if writer != at.client {
		at.end(writer, kgo.TransactionEndTry(commit))
	}
	if commit {
		m.values, m.newest[key] = append(m.values, value), value
		for group := range m.unread {
			m.unread[group] = append(m.unread[group], value)
		}
	}
}

// eraseSometimes erases one of the first records of the topic "archive", which every copy has got.
func (h *roundTripHistory) eraseSometimes(at *place, m *model) {
	if len(m.archived) > 1 && h.disk.IntN(4) == 0 {
		n := h.disk.IntN(len(m.archived))
		at.requestErasure("archive", m.archived[n])
		m.archived = slices.Delete(m.archived, n, n+1)
		h.reached["a key is erased in the standby"] = h.reached["a key is erased in the standby"] || at == h.standby
	}
}

func (p *place) configureTopic(topic, key string, value *string) {
	var changes client.ConfigChanges
	changes.Add(kmsg.ConfigResourceTypeTopic, topic, key, value)
	must.Succeed(p.t, client.Once(p.client).AlterConfigs(p.t.Context(), changes))
}

// work does what applications and their operators do.
func (h *roundTripHistory) work(at *place, m *model, steps int) {
	for range steps {
		switch roll := h.random.IntN(100); {
		case roll < 40:
			h.write(at, m)
			h.eraseSometimes(at, m)
		case roll < 55:
			group := fmt.Sprint("g", h.random.IntN(6))
			at.commit(group, at.read("t")[0].End)
			m.unread[group] = nil
		case roll < 70:
			topic, key := trippedTopics[h.random.IntN(2)], []string{"retention.ms", "max.message.bytes", "segment.ms"}[h.random.IntN(3)]
			h.count++
			value := fmt.Sprint(100_000_000 + h.count)
			at.configureTopic(topic, key, &value)
			if at == h.main { // what is set in the standby does not come home
				m.configs[topic][key] = value
			}
		case roll < 82:
			field := h.next("f")
			m.schemas[at.registerField(field)] = field
		case roll < 92 || len(m.users) == 0:
			m.users = append(m.users, h.next("user"))
			at.grant(m.users[len(m.users)-1], "*")
		default:
			if slices.Contains(at.rights(), m.users[0]) {
				at.revoke(m.users[0], "*")
				m.users = m.users[1:]
			}
		}
		time.Sleep(time.Duration(1+h.random.IntN(300)) * time.Millisecond)
	}
}

// command runs one that may die within some requests, and then again.
func (h *roundTripHistory) command(name string, requests int64, run func(context.Context, *process) error) {
	attempt := func(pr *process) error {
		ctx, cancel := context.WithTimeout(h.t.Context(), 30*time.Second)
		defer cancel()
		return run(ctx, pr)
	}
	first := newProcess(h.random.Int64N(requests))
	if attempt(first) != nil && first.dead() {
		h.reached[name+" dies"] = true
	}
	same(h.t, "LIVENESS: the error of "+name, fmt.Sprint(attempt(newProcess(math.MaxInt64))), "<nil>")
}

func (h *roundTripHistory) catchUp() {
	for _, p := range []*pair{h.out, h.back} {
		if p.mirror == nil {
			must.Succeed(h.t, p.tryStart())
		}
	}
	settle()
	h.main.reconnect()
	h.standby.reconnect()
}

func (h *roundTripHistory) promote(p *pair) {
	h.command("a promotion", 150, func(_ context.Context, pr *process) error {
		result, err := p.promoteAs(pr)
		same(h.t, "the late records", result.Late, []switching.Late(nil))
		return err
	})
}

func (h *roundTripHistory) failOver() {
	h.command("a failover", 40, func(_ context.Context, pr *process) error { _, err := h.standby.failOverAs(pr); return err })
}

func (h *roundTripHistory) reverse(p *pair) {
	expires := transfer.Stricter("retention.ms", p.to.configs(), p.from.configs())
	h.command("a reversal", 250, func(ctx context.Context, pr *process) error {
		restarted := pr.restartAt([]*place{p.from, p.from, p.to}[h.restarts.IntN(3)], h.restarts.Int64N(20))
		r, result, err := p.restoreAs(ctx, pr, exports{}.store)
		if restarted() && !pr.dead() {
			h.reached["a leader changes during a reversal"] = true
			same(h.t, "LIVENESS: the error of a reversal with a change of leader", fmt.Sprint(err), "<nil>")
		}
		for _, e := range result.Deleted {
			exported := e.Topic == "t" && expires
			same(h.t, "SAFETY: whether "+e.Topic+" is exported", []bool{!e.Restored, e.Older != "" && !exported}, []bool{exported, false})
		}
		if r != nil {
			h.named += fmt.Sprint(r.Warnings)
		}
		h.reached["records are restored"] = h.reached["records are restored"] || len(result.Deleted) > 0
		return err
	})
}

func (h *roundTripHistory) rehearse() {
	h.failOver()
	discarded := newModel()
	h.work(h.standby, &discarded, 6)
	for _, user := range discarded.users {
		h.standby.revoke(user, "*")
	}
	h.work(h.main, &h.want, 4)
	h.command("the end of a rehearsal", 60, func(ctx context.Context, pr *process) error { return h.out.endRehearsalAs(ctx, pr) })
	h.reached["a rehearsal"] = true
	status, err := mirror.ReadStatus(h.t.Context(), nil, h.main.cluster())
	must.Succeed(h.t, err)
	reserved := slices.ContainsFunc(status.Topics, func(t mirror.TopicStatus) bool { return t.State == mirror.Reserved })
	same(h.t, "SAFETY: whether the other mirror has reserved a name in the main cluster", reserved, false)
}

func (h *roundTripHistory) travel() {
	if h.random.IntN(3) == 0 {
		h.promote(h.out)
		h.reached["a switch"] = true
	} else {
		h.out.kill()
		h.work(h.main, &h.want, 8)
		h.failOver()
		h.reached["a failover"] = true
	}
	h.work(h.standby, &h.want, 6)
	h.loseOldRecords()
	if h.random.IntN(2) == 0 {
		h.back.kill()
	}
	h.reverse(h.out)
	h.reached["a version is moved"] = h.reached["a version is moved"] || strings.Contains(h.named, "becomes version")
	h.catchUp()
	h.work(h.standby, &h.want, 4)
	h.loseOldRecords()
	h.alignRetention()
	h.promote(h.back)
	h.reverse(h.back)
}

// loseOldRecords does what a small disk does to a standby: it deletes records, although no topic config says so. It takes the topic
// "archive", which never diverges.
func (h *roundTripHistory) loseOldRecords() {
	if end := h.standby.read("archive")[0].End; h.disk.IntN(2) == 0 {
		must.Succeed(h.t, h.standby.trim("archive", 0, 1+h.disk.Int64N(end)))
		h.reached["the standby lacks old records"] = true
	}
}

// alignRetention does what a promotion into the home cluster demands.
func (h *roundTripHistory) alignRetention() {
	_, err := switching.NewPromotion(h.t.Context(), h.standby.cluster(), h.main.cluster(), mirror.Choice{})
	if err != nil {
		contains(h.t, err, "would delete records that the source keeps by these configs: retention.ms=")
		h.standby.configure("retention.ms", new(h.want.configs["t"]["retention.ms"]))
	}
}

func newModel() model {
	return model{
		newest: map[string]string{}, unread: map[string][]string{}, schemas: map[string]string{},
		configs: map[string]map[string]string{
			"t": {"retention.ms": "-1", "flush.messages": "7"},
			"c": {"cleanup.policy": "compact", "min.insync.replicas": "1", "retention.bytes": "123456789"},
		},
	}
}

// check compares the main cluster with the model. keeps I13
func (h *roundTripHistory) check() {
	t, at := h.t, h.main
	same(t, "SAFETY: the records", slices.Sorted(slices.Values(valuesIn(at, "t"))), mirror.Sorted(h.want.values))
	same(t, "SAFETY: the old records", valuesIn(at, "archive"), h.want.archived)
	same(t, "SAFETY: the erased records in the standby", len(mirror.Without(valuesIn(h.standby, "archive"), h.want.archived)), 0)
	newest := map[string]string{}
	for _, r := range at.read("c")[0].Records {
		newest[r.Key] = r.Value
	}
	same(t, "SAFETY: the newest values", newest, h.want.newest)
	must.Succeed(t, at.cluster().ReadConfigs(t.Context(), trippedTopics, func(name string, c transfer.TopicConfigs) {
		same(t, "SAFETY: the configs of "+name, c.Own, h.want.configs[name])
	}))
	must.Succeed(t, h.standby.cluster().ReadConfigs(t.Context(), trippedTopics, func(name string, c transfer.TopicConfigs) {
		for key, value := range h.want.configs[name] {
			if overridden := h.out.options.Retention != nil && strings.HasPrefix(key, "retention."); copying.IsCopied(key) && !overridden {
				same(t, "SAFETY: the standby's "+key+" of "+name, c.Own[key], value)
			}
		}
	}))
	for _, group := range slices.Sorted(maps.Keys(h.want.unread)) {
		offset := at.committed(group)
		same(t, "SAFETY: the topic in which "+group+" has an offset", offset.Topic, "t")
		for _, r := range at.read("t")[0].Records {
			skipped := r.Offset < offset.At && slices.Contains(h.want.unread[group], r.Value)
			same(t, "SAFETY: whether "+group+" skips "+r.Value, skipped, false)
		}
	}
	for id, field := range h.want.schemas {
		same(t, "SAFETY: whether schema "+id+" is "+field, strings.Contains(at.callRegistry("GET", "/schemas/ids/"+id, ""), field), true)
	}
	var rights []string
	for _, user := range h.want.users {
		rights = append(rights, user, "User:"+user)
	}
	same(t, "SAFETY: the rights", at.rights(), mirror.Sorted(rights))
	same(t, "SAFETY: the standby's rights", h.standby.rights(), mirror.Sorted(rights))
}

// keeps I13, I14, I16, I17, I18
func TestRoundTripHistories(t *testing.T) {
	golden.SkipIfShort(t)
	tally := seeds.NewTally(t, seeds.Bounds{
		"a rehearsal": seeds.AtLeast(0.4), "a switch": seeds.AtLeast(0.3), "a failover": seeds.AtLeast(0.5),
		"records are restored": seeds.AtLeast(0.5), "a version is moved": seeds.AtLeast(0.1),
		"a reversal dies": seeds.AtLeast(0.5), "a promotion dies": seeds.AtLeast(0.3), "a failover dies": seeds.AtLeast(0.1),
		"the end of a rehearsal dies": seeds.AtLeast(0.1), "a leader changes during a reversal": seeds.AtLeast(0.3),
		"the standby lacks old records": seeds.AtLeast(0.5), "a key is erased in the standby": seeds.AtLeast(0.4),
	})
	for _, seed := range (seeds.Plan{Default: 1, CI: 12, Long: 200, Failed: []uint64{13}}).List() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &roundTripHistory{
					t: t, want: newModel(), reached: map[string]bool{},
					random: rand.New(rand.NewPCG(seed, 0)), restarts: rand.New(rand.NewPCG(seed, 1)), disk: rand.New(rand.NewPCG(seed, 2)),
					main:    newPlace(t, 1, asSuperUser...),
					standby: newPlace(t, 1, append(slices.Clone(asSuperUser), quiretest.With("log.retention.hours", "100"))...),
				}
				h.out, h.back = newPair(h.main, h.standby), newPair(h.standby, h.main)
				h.out.options.Retention = []*int64{nil, new(int64(-1)), new(int64(24 * 3600_000))}[seed%3]
				for topic, configs := range h.want.configs {
					var pairs []string
					for key, value := range configs {
						pairs = append(pairs, key+"="+value)
					}
					h.main.CreateTopic(topic, 1, pairs...)
				}
				h.main.CreateTopic("archive", 1, "retention.ms=-1")
				for _, key := range strings.Split("abcdefghijkl", "") {
					produce(t, h.main.client, "archive", 0, key+"="+key)
					h.want.archived = append(h.want.archived, key)
				}
				h.want.schemas[h.main.registerField("first")] = "first"
				h.out.start()
				for range 3 {
					h.work(h.main, &h.want, 6)
					h.catchUp()
					if h.random.IntN(3) == 0 {
						h.rehearse()
					} else {
						h.travel()
					}
					h.catchUp()
					h.check()
					same(t, "SAFETY: the differences of the standby", h.out.verify(), "")
					same(t, "SAFETY: the standby", valuesIn(h.standby, "t"), valuesIn(h.main, "t"))
				}
				tally.Add(h.reached)
			})
		})
	}
}
