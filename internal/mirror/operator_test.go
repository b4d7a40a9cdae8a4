package mirror_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// An operatorHistory moves three topics back and forth between two clusters, in stages, while its clients live on.
type operatorHistory struct {
	*pair
	random    *rand.Rand
	producers []*survivor
	written   int
	reached   map[string]bool

	acknowledged map[string][]string // by topic, unless the operator has deleted or exported them
	moved        map[string]bool     // the topics that the target has taken over
	planned      map[string]bool     // those whose promotion has found no late records, and that still exist
	offsets      map[string]int64    // of the group g, where its topic lives
	consumed     map[string][]seen   // by a consumer that keeps its position through a planned switch, and starts again after any other
	granted      []string
	revoked      []string // in the target
}

var operatedTopics = []string{"a", "b", "c"}

func (h *operatorHistory) home(topic string) *place {
	if h.moved[topic] {
		return h.to
	}
	return h.from
}

func (h *operatorHistory) nextValue() string {
	h.written++
	return fmt.Sprint(h.written)
}

func valuesIn(p *place, topic string) (values []string) {
	for _, r := range p.read(topic)[0].Records {
		values = append(values, r.Value)
	}
	return values
}

func (h *operatorHistory) offsetIn(p *place, topic string) int64 {
	offsets, err := p.admin.FetchOffsets(h.t.Context(), "g")
	must.Succeed(h.t, err)
	return offsets[topic][0].At
}

func (h *operatorHistory) write(topic string) {
	for _, producer := range h.producers {
		value := h.nextValue()
		producer.write(h.home(topic), topic, value)
		h.acknowledged[topic] = append(h.acknowledged[topic], value)
	}
}

func (h *operatorHistory) consume(topic string) {
	log := h.home(topic).read(topic)[0].Records
	for _, r := range log {
		if got := h.consumed[topic]; len(got) == 0 || r.Offset > got[len(got)-1].Offset {
			h.consumed[topic] = append(got, r)
		}
	}
	same(h.t, "SAFETY: what the consumer has read", h.consumed[topic], log)
}

// transact calls meanwhile before it ends a transaction.
func (h *operatorHistory) transact(topic string, meanwhile func()) {
	at, value, commit := h.home(topic), h.nextValue(), h.random.IntN(3) > 0
	writer := at.begin("writer")
	produce(h.t, writer, topic, 0, "k="+value)
	meanwhile()
	if at.end(writer, kgo.TransactionEndTry(commit)); commit {
		h.acknowledged[topic] = append(h.acknowledged[topic], value)
	}
}

// interrupted runs a command that may die, and then again.
func (h *operatorHistory) interrupted(name string, command func(*process) error) {
	first := newProcess(h.random.Int64N(100))
	if command(first) != nil && first.dead() {
		h.reached[name+" dies"] = true
	}
	must.Succeed(h.t, command(newProcess(math.MaxInt64)))
}

func (h *operatorHistory) awaitCopies() {
	if h.mirror == nil {
		must.Succeed(h.t, h.tryStart())
	}
	time.Sleep(4 * time.Second)
	h.to.reconnect()
}

func (h *operatorHistory) move(topic string) {
	if h.moved[topic] {
		return
	}
	if !slices.Contains(h.to.topics(), topic) {
		h.awaitCopies()
	}
	failOver := func() {
		time.Sleep(time.Duration(h.random.IntN(500)) * time.Millisecond)
		h.interrupted("a failover", func(pr *process) error { _, err := h.to.failOverAs(pr, topic); return err })
		h.offsets[topic], h.consumed[topic] = h.offsetIn(h.to, topic), nil
	}
	switch h.random.IntN(4) {
	case 0:
		h.transact(topic, failOver)
	case 1:
		failOver()
	default:
		h.interrupted("a promotion", func(pr *process) error { _, err := h.promoteAs(pr, topic); return err })
		h.planned[topic] = true
	}
	result, err := h.promoteAs(newProcess(math.MaxInt64), topic)
	must.Succeed(h.t, err)
	if len(result.Late) == 0 || h.planned[topic] {
		same(h.t, "SAFETY: the records after a check that passed", valuesIn(h.to, topic), h.acknowledged[topic])
	}
	h.moved[topic] = true
	h.to.reconnect()
}

func (h *operatorHistory) deleteInTarget(topic string) {
	if !slices.Contains(h.to.topics(), topic) {
		return
	}
	h.to.deleteTopic(topic)
	if !h.moved[topic] {
		same(h.t, "SAFETY: whether a client can take the name of a copy", h.to.tryCreate(topic) == nil, false)
		h.reached["a copy is deleted"] = true
		return
	}
	time.Sleep(3 * time.Second)
	same(h.t, "SAFETY: the refusal of a name that was handed over", fmt.Sprint(h.to.tryCreate(topic)), "<nil>")
	h.acknowledged[topic], h.consumed[topic], h.offsets[topic], h.planned[topic] = nil, nil, 0, false
	h.reached["a promoted topic is deleted"] = true
}

func (h *operatorHistory) changeRights() {
	if len(h.moved) > 0 && len(h.granted) > 0 && len(mirror.Without([]string{h.granted[0], "User:" + h.granted[0]}, h.to.rights())) == 0 {
		time.Sleep(time.Millisecond) // a pass that has just added them ends
		h.to.revoke(h.granted[0], "*")
		h.revoked, h.granted = append(h.revoked, h.granted[0]), h.granted[1:]
		h.reached["a right is revoked"] = true
		return
	}
	h.granted = append(h.granted, "user"+h.nextValue())
	h.from.grant(h.granted[len(h.granted)-1], "*")
}

func (h *operatorHistory) step() {
	topic := operatedTopics[h.random.IntN(len(operatedTopics))]
	switch roll := h.random.IntN(100); {
	case roll < 25:
		h.write(topic)
	case roll < 32:
		h.transact(topic, func() {})
	case roll < 40:
		h.producers[h.random.IntN(len(h.producers))] = newSurvivor(h.home(topic))
	case roll < 52:
		h.consume(topic)
		h.offsets[topic] = h.random.Int64N(h.home(topic).read(topic)[0].End + 1)
		h.home(topic).commitIn("g", topic, h.offsets[topic])
	case roll < 62:
		h.move(topic)
	case roll < 70:
		h.deleteInTarget(topic)
	case roll < 82:
		h.changeRights()
	case roll < 90:
		h.kill()
	default:
		h.awaitCopies()
	}
	time.Sleep(time.Duration(1+h.random.IntN(100)) * time.Millisecond)
}

// uncopiedOffsets returns the source's offsets that the target lacks, each at most that at which its topic was opened.
func (h *operatorHistory) uncopiedOffsets() map[string]int64 {
	ctx, offsets := h.t.Context(), map[string]int64{}
	present, presentErr := h.to.admin.FetchOffsets(ctx, "g")
	l, linkErr := mirror.OpenLink(ctx, nil, h.to.cluster())
	must.Succeed(h.t, errors.Join(presentErr, linkErr))
	target, err := l.Target.Survey(ctx)
	must.Succeed(h.t, err)
	must.Succeed(h.t, l.State.Read(ctx, func(t *mirror.Table) {
		for _, topic := range operatedTopics {
			if _, set := present.Lookup(topic, 0); !set {
				offsets[topic] = min(h.offsetIn(h.from, topic),
					mirror.Get[mirror.Ending](t, mirror.EndingKey(target.Described[topic].ID)).Of(0))
			}
		}
	}))
	return offsets
}

// turnAround completes the move, and exchanges the clusters.
func (h *operatorHistory) turnAround() {
	for _, topic := range operatedTopics {
		h.move(topic)
		h.write(topic)
		h.consume(topic)
		h.changeRights()
	}
	for _, user := range h.revoked {
		same(h.t, "SAFETY: the revoked rights", len(mirror.Without([]string{user, "User:" + user}, h.to.rights())), 2)
		h.from.revoke(user, "*")
	}
	h.kill()
	exported, rescued := exports{}, h.uncopiedOffsets()
	h.interrupted("a reversal", func(pr *process) error { return h.reverseAs(pr, exported.store) })
	for _, topic := range operatedTopics {
		kept := valuesIn(h.to, topic)
		late, replaced := exported[topic]
		same(h.t, "SAFETY: the acknowledged records that were not exported", mirror.Sorted(kept),
			mirror.Sorted(mirror.Without(h.acknowledged[topic], late)))
		if offset, uncopied := rescued[topic]; uncopied && replaced {
			h.offsets[topic] = offset
		}
		same(h.t, "SAFETY: the group's offset in "+topic, h.offsetIn(h.to, topic), h.offsets[topic])
		same(h.t, "whether a planned switch costs a copy", h.planned[topic] && replaced, false)
		h.reached["records are exported"] = h.reached["records are exported"] || len(kept) < len(h.acknowledged[topic])
		h.reached["a topic is turned"] = h.reached["a topic is turned"] || !replaced
		h.acknowledged[topic] = kept
		h.to.commitIn("g", topic, h.offsets[topic])
	}
	h.pair = newPair(h.to, h.from)
	h.to.reconnect()
	h.moved, h.planned, h.granted, h.revoked = map[string]bool{}, map[string]bool{}, nil, nil
}

// keeps I9, I10, I12
func TestOperatorHistories(t *testing.T) {
	golden.SkipIfShort(t)
	tally := seeds.NewTally(t, seeds.Bounds{
		"a failover dies": seeds.AtLeast(0.3), "a promotion dies": seeds.AtLeast(0.5), "a reversal dies": seeds.AtLeast(0.5),
		"a copy is deleted": seeds.AtLeast(0.5), "a promoted topic is deleted": seeds.AtLeast(0.4),
		"a right is revoked":   seeds.AtLeast(0.8),
		"records are exported": seeds.AtLeast(0.5), "a topic is turned": seeds.AtLeast(0.8),
	})
	for _, seed := range (seeds.Plan{Default: 1, CI: 16, Long: 300}).List() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &operatorHistory{
					pair: newPair(newPlace(t, 1, asSuperUser...), newPlace(t, 1, asSuperUser...)), random: rand.New(rand.NewPCG(seed, 0)),
					acknowledged: map[string][]string{}, moved: map[string]bool{}, planned: map[string]bool{},
					offsets: map[string]int64{}, consumed: map[string][]seen{}, reached: map[string]bool{},
				}
				for _, topic := range operatedTopics {
					h.from.CreateTopic(topic, 1)
					h.producers = append(h.producers, newSurvivor(h.from))
				}
				h.changeRights()
				h.awaitCopies()
				for range 3 {
					for range 25 {
						h.step()
					}
					h.turnAround()
				}
				h.start()
				same(t, "SAFETY: the differences", h.verify(), "")
				for _, topic := range operatedTopics {
					same(t, "SAFETY: the standby", h.to.read(topic), h.from.read(topic))
				}
				tally.Add(h.reached)
			})
		})
	}
}
