package mirror_test

import (
	"bytes"
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/transfer"
)

// Each producer begins with the same sequence number.
func TestProducerIDsDoNotCollideInAChainOrOnTheWayBack(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.write("a=first")
		p.start()
		chain := newPair(p.to, newPlace(t, 1))
		chain.start()
		p.promote()
		p.to.write("a=second")
		chain.promote()
		chain.to.write("a=third")

		p.kill()
		back := newPair(chain.to, p.from)
		contains(t, back.tryStart(), "already exist")
		p.from.deleteTopic("t")
		back.start()
		back.promote()
		p.from.write("a=back")
		same(t, "the records", p.from.values(), "first second third back")
	})
}

func TestAPromotionCopiesTheRestItself(t *testing.T) {
	withEachKind(t, func(t *testing.T, p *pair) {
		p.start()
		p.kill()
		p.from.write("a=1", "a=2")
		p.from.grow("t")
		p.from.CreateTopic("new", 1)
		p.from.commit("g", 1)
		same(t, "the result", p.promote(), switching.PromotionResult{Topics: 2, Groups: 1})
		p.wantEqual()
		same(t, "the group's offset", p.to.committed("g").At, int64(1))
		must.Succeed(t, p.to.tryWrite())
		if p.from.kind == quire {
			contains(t, p.from.tryWrite(), "POLICY_VIOLATION")
			p.from.failOver("t")
		}
		p.from.CreateTopic("late", 1)
		produce(t, p.from.client, "late", 0, "a=1")
		same(t, "the late offsets", p.promote().Late, []switching.Late{{TopicPartition: client.TopicPartition{Topic: "late"}, From: 0,
			To: 1}})
		p.from.write("a=late")
		p.start()
		same(t, "the late offsets", p.promote().Late, []switching.Late{{TopicPartition: client.TopicPartition{Topic: "t"}, From: 2, To: 3}})
		contains(t, p.verify(), "opened at offset 2")
		same(t, "the records", p.to.values(), "1 2 try")
	})
}

func TestAPromotionThatTimesOutChangesNothing(t *testing.T) {
	withEachKind(t, func(t *testing.T, p *pair) {
		writer := p.from.begin("x")
		produce(t, writer, "t", 0, "a=1")
		p.start()
		contains(t, p.tryPromote(), "nothing was promoted: t-0 has an open transaction")
		produce(t, writer, "t", 0, "a=2")
		settle()
		p.wantEqual()
		time.AfterFunc(5*time.Second, func() { p.from.end(writer, kgo.TryCommit) })
		p.promote()
		same(t, "the records", p.to.values(), "1 2")
	})
}

func TestAPromotionUnderLoadLosesNothing(t *testing.T) {
	withEachKind(t, func(t *testing.T, p *pair) {
		p.start()
		var producer sync.WaitGroup
		producer.Go(func() {
			for i := 0; i < 100 && p.from.tryWrite() == nil; i++ {
				time.Sleep(200 * time.Millisecond)
			}
		})
		time.Sleep(time.Second)
		if p.from.kind != quire {
			contains(t, p.tryPromote(), "t-0 still gets records")
		}
		p.promote()
		producer.Wait()
		p.wantEqual()
	})
}

// The command dies after every few requests, until one run is complete.
func TestPromotionAndFailoverCanBeRunAgain(t *testing.T) {
	for _, failover := range []bool{false, true} {
		for requests, died := int64(5), true; died && !t.Failed(); requests += golden.Scale[int64](17, 3) {
			withPair(t, quire, func(t *testing.T, p *pair) {
				p.from.write("a=1")
				p.from.commit("g", 1)
				run := func(pr *process) error { _, err := p.promoteAs(pr); return err }
				if failover {
					produce(t, p.from.begin("x"), "t", 0, "a=aborted")
					run = func(pr *process) error { _, err := p.to.failOverAs(pr); return err }
				}
				p.start()
				first := newProcess(requests)
				died = run(first) != nil && first.dead()
				must.Succeed(t, run(newProcess(math.MaxInt64)))
				p.to.write("a=2")
				same(t, "the records and the group's offset", []any{p.to.values(), p.to.committed("g").At}, []any{"1 2", int64(1)})
				same(t, "the differences", p.verify(), "")
			})
		}
	}
}

// keeps I8
func TestASuspendedMirrorCannotChangeAPromotedTopic(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.write("a=1", "a=2")
		p.from.commit("g", 2)
		p.start()
		target, ctx := p.link().Target, t.Context()
		before, err := target.Survey(ctx)
		must.Succeed(t, err)
		writes, err := target.LogEnds(ctx, before.View, private.Mirroring, []string{"t"})
		must.Succeed(t, err)
		p.promote()

		contains(t, target.StoreMirrors(ctx, []private.BackupTopic{before.Described["t"]}), "Another command")
		old := transfer.Group{Name: "g", Offsets: []transfer.GroupOffset{{Topic: "t", Offset: 1}}}
		contains(t, target.SetOffsets(ctx, old, private.Mirroring), "FENCED")
		writes[0].Start = 1
		contains(t, target.Send(ctx, target.Limit, writes), "FENCED")
		same(t, "the records and the group's offset", []any{p.to.values(), p.to.committed("g").At}, []any{"1 2", int64(2)})
	})
}

func TestOnlyAFailoverAbortsCopiedTransactions(t *testing.T) {
	withEachKind(t, func(t *testing.T, p *pair) {
		p.to.CreateTopic("own", 1)
		produce(t, p.to.begin("own"), "own", 0, "a=1") // so that it has coordinators
		committed, open := p.from.begin("committed"), p.from.begin("open")
		produce(t, open, "t", 0, "a=open")
		produce(t, committed, "t", 0, "a=committed")
		p.start()
		p.to.Kill(1)
		p.to.Restart(1)
		settle()
		p.from.end(committed, kgo.TryCommit)
		settle()
		p.wantEqual()
		p.from.Kill(1)
		settle()
		result := p.to.failOver()
		same(t, "the result", []any{result.Topics[0].Ends, result.Topics[0].Aborted, result.Whole},
			[]any{[]int64{3}, int64(1), p.from.kind == quire})
		same(t, "the records", p.to.values(), "committed")
	})
}

func TestAMirrorLeavesTheConfigsOfAnOpenedTopicAlone(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.start()
		resume := p.from.suspend()
		settle()
		p.to.failOver()
		p.to.configure("retention.ms", new("-1"))
		resume()
		settle()
		same(t, "the configs", p.to.configs(), map[string]string{"retention.ms": "-1"})
	})
}

func TestAPromotionEndsWhenAnotherCommandOpensItsTopics(t *testing.T) {
	withPair(t, kafka, func(t *testing.T, p *pair) {
		produce(t, p.from.begin("x"), "t", 0, "a=1")
		p.start()
		time.AfterFunc(3*time.Second, func() { p.to.failOver() })
		same(t, "the offsets that the source can still commit", p.promote().Late,
			[]switching.Late{{TopicPartition: client.TopicPartition{Topic: "t"}, From: 0, To: 1}})
	})
}

func TestAPromotionNamesWhatHasExpiredInTheCopy(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.configure("retention.ms", new("20000"))
		p.from.write("a=1", "a=2")
		p.start()
		p.kill()
		p.from.configure("retention.ms", new("-1"))
		time.Sleep(time.Minute)
		plan, err := switching.NewPromotion(t.Context(), p.from.cluster(), p.to.cluster(), mirror.Choice{})
		must.Succeed(t, err)
		contains(t, plan.Warnings, "t-0 (offsets 0 to 1)")
	})
}

func TestABrokerWithOldMetadataHoldsUpNoFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(newPlace(t, 1), newPlace(t, 3))
		p.from.CreateTopic("t", 1)
		p.start()
		var first sync.Map // node 1 repeats its first answer to each question
		stale := poolFunc(func(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
			resp, err := p.to.pool.Request(ctx, address, req)
			if m, ok := req.(*private.Message); ok && err == nil && address == p.to.Addr(1) && !bytes.Contains(m.Body, []byte("writes")) {
				old, _ := first.LoadOrStore(string(m.Body), resp)
				return old.(kmsg.Response), nil
			}
			return resp, err
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		f, err := switching.NewFailover(ctx, transfer.NewCluster(stale, p.to.Addrs()), nil)
		must.Succeed(t, err)
		_, err = f.Run(ctx)
		must.Succeed(t, errors.Join(err, p.to.tryWrite()))
	})
}

func TestTheLagGrowsDuringAnAbandonedPromotion(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.start()
		_, err := p.link().Target.SetStates(t.Context(), []string{"t"}, private.Promoting, private.Mirroring)
		must.Succeed(t, err)
		time.Sleep(time.Minute)
		same(t, "the lag in minutes", math.Round(*p.status().LagSeconds/60), 1.0)
	})
}

func TestACopyThatHasLostRecordsIsNotPromoted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		p := newPair(newPlace(t, 1), onDisk(t, dir))
		p.from.CreateTopic("t", 1, "segment.ms=1000")
		p.start()
		p.from.clean() // five segments
		p.kill()
		p.to.Stop(1)
		guardtest.Expect(t, guardtest.DamagedFiles...)
		must.Succeed(t, os.Remove(filepath.Join(dir, "1", "t-0", "00000000000000000001.log")))
		p.to.Restart(1)
		time.Sleep(time.Minute)
		contains(t, p.tryPromote(), "the copy lacks the record at offset 1")
	})
}

// keeps I7
func TestAPromotionAfterAFailoverNamesWhatItDoesNotMove(t *testing.T) {
	withEachKind(t, func(t *testing.T, p *pair) {
		p.from.write("a=1", "a=2", "a=3")
		for _, group := range []string{"idle", "advanced", "rewound", "overtaken", "reset"} {
			p.from.commit(group, 1)
		}
		p.start()
		p.to.failOver()
		p.to.write("a=rehearsed")
		p.to.commit("reset", 0)
		p.from.commit("overtaken", 2)
		p.to.commit("overtaken", 4)
		same(t, "the result while nothing is missing", p.promote(), switching.PromotionResult{})
		p.from.commit("advanced", 3)
		p.from.commit("rewound", 0)
		p.from.commit("new", 2)
		same(t, "the late groups", p.promote().LateGroups, []string{"advanced", "new", "rewound"})
		if p.from.kind != quire {
			return
		}
		plan, err := switching.NewPromotion(t.Context(), p.from.cluster(), p.to.cluster(), mirror.Choice{})
		must.Succeed(t, err)
		contains(t, plan.Warnings, "still accepts writes to them: t. If that was a rehearsal")
		contains(t, plan.CanReverse(), "quire mirror reserve --delete")

		must.Succeed(t, p.endRehearsal())
		settle()
		same(t, "the result after the rehearsal's end", p.promote(), switching.PromotionResult{Topics: 1, Groups: 6})
		plan, err = switching.NewPromotion(t.Context(), p.from.cluster(), p.to.cluster(), mirror.Choice{})
		must.Succeed(t, err)
		must.Succeed(t, plan.CanReverse())
		same(t, "the warnings of a repeated promotion", plan.Warnings, []string(nil))
	})
}
