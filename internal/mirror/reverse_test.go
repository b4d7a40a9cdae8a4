package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/testing/must"
)

// exports has the values of each topic.
type exports map[string][]string

func (e exports) store(topic string, records iter.Seq2[*kgo.Record, error]) (string, error) {
	var values []string
	for r, err := range records {
		if err != nil {
			return "", err
		}
		values = append(values, string(r.Value))
	}
	e[topic] = values
	return topic, nil
}

func (p *pair) reverseAs(pr *process, export switching.Exporter) error {
	ctx, cancel := context.WithTimeout(p.t.Context(), 15*time.Second)
	defer cancel()
	r, err := switching.NewReversal(ctx, pr.to(p.to), pr.to(p.from), mirror.Choice{})
	if err == nil {
		_, err = r.Run(ctx, export)
	}
	return err
}

// reverse returns the pair for the other direction.
func (p *pair) reverse() (*pair, exports) {
	p.t.Helper()
	p.kill()
	exported := exports{}
	must.Succeed(p.t, p.reverseAs(newProcess(math.MaxInt64), exported.store))
	p.from.reconnect()
	return newPair(p.to, p.from), exported
}

func TestARoundTripCopiesNoRecordAgain(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.start()
		for trip := range int64(3) {
			writer := p.from.begin("x")
			produce(t, writer, "t", 0, fmt.Sprint("a=", trip))
			p.from.end(writer, kgo.TryCommit)
			p.from.commit("g", 2*trip+2)
			same(t, "the late records", p.promote().Late, []switching.Late(nil))
			p.to.commit("g", 1)
			contains(t, newPair(p.to, p.from).reverseAs(newProcess(math.MaxInt64), nil), "--from is the new main cluster")
			p, _ = p.reverse()
			p.start()
			p.wantEqual()
			p.wantState("mirroring", "")
			_, copied := p.mirror.Status()
			same(t, "the copied bytes and the offset", []int64{copied, p.to.committed("g").At}, []int64{0, 1})
			contains(t, p.to.tryWrite(), "POLICY_VIOLATION")
		}
		same(t, "the records", p.to.values(), "0 1 2")
	})
}

// keeps I12
func TestAReversalExportsWhatOnlyTheOldMainHas(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.CreateTopic("idle", 1)
		produce(t, p.from.client, "idle", 0, "a=1")
		committed, aborted := p.from.begin("committed"), p.from.begin("aborted")
		produce(t, committed, "t", 0, "a=begun")
		produce(t, aborted, "t", 0, "a=aborted")
		p.from.write("a=copied")
		p.start()
		p.kill()
		p.from.write("a=late")
		produce(t, aborted, "t", 0, "a=aborted")
		p.from.end(aborted, kgo.TryAbort)
		p.from.CreateTopic("alone", 1)
		produce(t, p.from.client, "alone", 0, "a=1")
		p.to.failOver()
		p.to.write("a=new")

		failing := func(string, iter.Seq2[*kgo.Record, error]) (string, error) { return "", errors.New("the disk is full") }
		contains(t, p.reverseAs(newProcess(math.MaxInt64), failing), "t-0 has an open transaction")
		contains(t, p.from.tryWrite(), "POLICY_VIOLATION")
		p.from.end(committed, kgo.TryCommit)
		contains(t, p.reverseAs(newProcess(math.MaxInt64), failing), "the disk is full")
		back, exported := p.reverse()
		same(t, "the export", exported, exports{"t": {"begun", "late"}})
		contains(t, back.verify(), "has no copy")
		contains(t, back.to.tryCreate("t"), "POLICY_VIOLATION")
		back.start()
		back.wantEqual()
		same(t, "the records", []any{back.to.values(), len(back.to.read("alone")[0].Records)}, []any{"copied new", 1})

		back.kill()
		back.to.failOver()
		contains(t, p.reverseAs(newProcess(math.MaxInt64), nil), "exchange the two addresses")
	})
}

// keeps I12
func TestRecordsThatReplacedCopiedOnesAreLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, older := t.TempDir(), t.TempDir()
		p := newPair(onDisk(t, dir), newPlace(t, 1))
		p.from.CreateTopic("t", 1)
		p.from.write("a=1")
		p.from.Stop(1)
		must.Succeed(t, os.CopyFS(older, os.DirFS(dir)))
		p.from.Restart(1)
		p.from.write("a=2", "a=3")
		p.start()
		p.kill()
		p.from.Stop(1)
		must.Succeed(t, errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(older))))
		p.from.Restart(1)
		p.from.reconnect()
		p.from.write("a=other")
		p.to.failOver()
		same(t, "the late offsets", p.promote().Late, []switching.Late{{TopicPartition: client.TopicPartition{Topic: "t"}, From: 1, To: 2}})
		_, exported := p.reverse()
		same(t, "the export", exported, exports{"t": {"other"}})
	})
}

// keeps I12
func TestAReversalExportsWhatAShorterRetentionHasDeleted(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.CreateTopic("u", 1)
		produce(t, p.from.client, "u", 0, "a=old")
		p.from.write("a=old")
		p.options.Retention = new(int64(15_000))
		p.start()
		settle()
		p.from.write("a=copied")
		time.Sleep(time.Second)
		p.to.failOver()
		p.from.write("a=late")
		back, exported := p.reverse()
		back.start()
		same(t, "the records of a topic that was turned", valuesIn(p.from, "u"), []string{"old"})
		same(t, "the export", exported, exports{"t": {"late"}, "t+older": {"old", "copied"}})
	})
}

// keeps I12
func TestRecordsThatTheSuccessorDeletesSoonerAreExported(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		topics := map[string]string{
			"forever": "retention.ms=-1", "brief": "retention.ms=600000", "compacted": "cleanup.policy=compact",
			"limited": "retention.ms=600000", "compacts": "retention.ms=600000",
		}
		for topic, config := range topics {
			p.from.CreateTopic(topic, 1, config)
			produce(t, p.from.client, topic, 0, "a=copied")
		}
		p.options.Retention = new(int64(3600_000))
		p.start()
		p.to.failOver()
		p.to.configureTopic("limited", "retention.bytes", new("1000000"))
		p.to.configureTopic("compacts", "cleanup.policy", new("compact"))
		for topic := range topics {
			produce(t, p.from.client, topic, 0, "b=late")
		}
		exported := exports{}
		r, _, err := p.restoreAs(t.Context(), newProcess(math.MaxInt64), exported.store)
		must.Succeed(t, err)
		same(t, "the planned exports", r.NeedsExport(), []string{"compacts", "forever", "limited"})
		contains(t, r.Warnings, "even if they are restored: compacts, forever, limited.")
		contains(t, r.Warnings, "the new one still has: compacts, forever, limited.")
		same(t, "the export", exported, exports{
			"forever": {"late"}, "limited": {"late"}, "compacts": {"late"},
			"forever+older": {"copied"}, "limited+older": {"copied"}, "compacts+older": {"copied"},
		})
		for topic := range topics {
			same(t, "the records of "+topic, valuesIn(p.to, topic), []string{"copied", "late"})
		}
	})
}

func TestAReversalNamesATopicThatItLeavesOpen(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		plan := func() *switching.Reversal {
			pr := newProcess(math.MaxInt64)
			r, err := switching.NewReversal(t.Context(), pr.to(p.to), pr.to(p.from), mirror.Choice{})
			must.Succeed(t, err)
			return r
		}
		p.from.CreateTopic("later", 1)
		p.start()
		p.promoteOnly("t")
		p.kill()
		p.from.CreateTopic("alone", 1)
		r := plan()
		contains(t, r.Warnings, "stay open to producers in the old main cluster: alone.")
		same(t, "the topics to close while one copy is left", r.Alone, []string(nil))

		p.to.failOver()
		r = plan()
		same(t, "the topics to close, and the warnings", []any{r.Alone, len(r.Warnings)}, []any{[]string{"alone"}, 0})
	})
}
