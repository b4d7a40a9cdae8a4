package mirror_test

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/backup/lostrecords"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/internal/wire/calls"
	"github.com/quire-log/quire/quiretest"
)

// restoreAs reverses a pair, and restores the late records.
func (p *pair) restoreAs(
	ctx context.Context, pr *process, export switching.Exporter,
) (*switching.Reversal, switching.ReversalResult, error) {
	r, err := switching.NewReversal(ctx, pr.to(p.to), pr.to(p.from), mirror.Choice{})
	if err != nil {
		return nil, switching.ReversalResult{}, err
	}
	tails := backup.NewTailRestorer(pr.to(p.to))
	p.restored = map[string]lostrecords.Counts{}
	r.Restore = func(ctx context.Context, t transfer.Tail) (bool, error) {
		result, err := tails.Restore(ctx, t)
		if err != nil {
			return false, err
		}
		p.restored[t.Log.String()] = result.Counts
		return result.CoversTail(t)
	}
	result, err := r.Run(ctx, export)
	return r, result, err
}

func refuseExport(topic string, _ iter.Seq2[*kgo.Record, error]) (string, error) {
	return "", fmt.Errorf("%s is exported", topic)
}

func (p *pair) restore() (warnings []string) {
	p.t.Helper()
	r, _, err := p.restoreAs(p.t.Context(), newProcess(math.MaxInt64), refuseExport)
	must.Succeed(p.t, err)
	p.from.reconnect()
	return r.Warnings
}

func (p *pair) endRehearsalAs(ctx context.Context, pr *process) error {
	r, err := switching.NewRehearsal(ctx, pr.to(p.from), pr.to(p.to), nil)
	if err != nil {
		return err
	}
	return r.End(ctx)
}

func (p *pair) endRehearsal() error {
	return p.endRehearsalAs(p.t.Context(), newProcess(math.MaxInt64))
}

// registerField registers a version of the subject s that is compatible with all others, and returns its id.
func (p *place) registerField(name string) string {
	schema := fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":%q,"type":"int","default":0}]}`, name)
	var answer struct{ ID int }
	text := p.callRegistry("POST", "/subjects/s/versions", fmt.Sprintf(`{"schema":%q}`, schema))
	must.Succeed(p.t, json.Unmarshal([]byte(text), &answer))
	contains(p.t, text, `"id":`)
	return fmt.Sprint(answer.ID)
}

// keeps I9
func TestATopicThatARehearsalLeftWithoutACopyPassesNoCheck(t *testing.T) {
	withEachKind(t, func(t *testing.T, p *pair) {
		p.from.CreateTopic("u", 1)
		p.from.write("a=1")
		p.from.register("", "int")
		p.start()
		p.to.failOver()
		p.to.deleteTopic("t")
		p.to.CreateTopic("t", 1)
		_, _, err := switching.Reserve(t.Context(), p.to.cluster(), nil)
		contains(t, err, "created again after their deletion, so they are not copied: t")
		same(t, "whether the check passes before the source grows", p.verify() == "", p.from.kind != quire)
		p.from.write("a=2")
		contains(t, p.verify(), "still in use")
		contains(t, p.tryPromote(), "deleted in the target after their promotion: t")
		time.Sleep(time.Minute)
		status, _ := p.mirror.Status()
		same(t, "the mirror's failures", status.Failures, 1)

		must.Succeed(t, errors.Join(p.endRehearsal(), p.endRehearsal()))
		time.Sleep(time.Minute)
		p.wantEqual()
		status, _ = p.mirror.Status()
		same(t, "the failures and the topics", []int{status.Failures, len(status.Topics)}, []int{0, 3})
	})
}

func TestTheEndOfARehearsalCountsItsSchemas(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		written := func() int64 {
			r, err := switching.NewRehearsal(t.Context(), p.from.cluster(), p.to.cluster(), nil)
			must.Succeed(t, err)
			return r.Written
		}
		p.from.registerField("first")
		p.start()
		p.to.failOver()
		same(t, "the offsets of an idle rehearsal", written(), int64(0))
		p.to.write("a=1")
		p.to.registerField("rehearsed")
		same(t, "the offsets with a record and a schema", written(), int64(2))
	})
}

func TestOnlyARehearsalIsEnded(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		back := newPair(p.to, p.from)
		p.from.write("a=1")
		p.start()
		p.promote()
		contains(t, p.endRehearsal(), "has moved away")
		p.restore()
		contains(t, p.endRehearsal(), "turned around")
		contains(t, p.tryPromote(), "Exchange the two addresses")
		back.promote()
		contains(t, p.endRehearsal(), "opened last in the cluster of --from")
		back.restore()
		p.to.failOver()
		contains(t, back.endRehearsal(), "opened last in the cluster of --from")
		same(t, "the records", []string{p.from.values(), p.to.values()}, []string{"1", "1"})
		must.Succeed(t, p.endRehearsal())
	})
}

// keeps I15
func TestTheEndOfARehearsalDeletesNothingFromBeforeIt(t *testing.T) {
	for want, lose := range map[string]func(*testing.T, *pair){
		"has recreated": func(_ *testing.T, p *pair) {
			p.from.deleteTopic("t")
			p.from.CreateTopic("t", 1)
		},
		"has lost or deleted": func(t *testing.T, p *pair) { must.Succeed(t, p.from.trim("t", 0, 1)) },
	} {
		withPair(t, quire, func(t *testing.T, p *pair) {
			p.from.write("a=1", "a=2")
			p.options.Retention = new(int64(-1))
			p.start()
			lose(t, p)
			p.to.failOver()
			contains(t, p.endRehearsal(), want)
			same(t, "the standby's records", p.to.values(), "1 2")
			p.to.deleteTopic("t")
			must.Succeed(t, p.endRehearsal())
			settle()
			p.to.reconnect()
			same(t, "the new copy", p.to.values(), p.from.values())
		})
	}
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.write("a=1", "a=2")
		p.start()
		p.to.failOver()
		must.Succeed(t, p.from.trim("t", 0, 1))
		must.Succeed(t, p.endRehearsal()) // the mirror would have deleted that record too
	})
}

// keeps I15
func TestTheEndOfARehearsalLeavesATopicThatWasNeverCopied(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.start()
		p.kill()
		p.from.CreateTopic("alone", 1)
		produce(t, p.from.client, "alone", 0, "a=1")
		p.to.failOver()
		back, _ := p.reverse()
		back.start()
		p.to.CreateTopic("alone", 1)
		p.from.failOver("t")
		must.Succeed(t, back.endRehearsal())
		p.from.reconnect()
		same(t, "the topics", p.from.topics(), []string{metadata.MirrorTopic, "alone"})
	})
}

// forgetOpening leaves the target as 0.7.0 does after it has opened t.
func (p *pair) forgetOpening() {
	must.Succeed(p.t, p.link().State.Update(p.t.Context(), func(t *mirror.Table) { t.Set(mirror.OpeningPrefix+"t", nil) }))
}

func TestATopicThatAnOlderReleaseHasOpened(t *testing.T) {
	withPair(t, kafka, func(t *testing.T, p *pair) {
		p.from.CreateTopic("u", 1)
		p.from.write("a=1")
		p.start()
		p.to.failOver("t")
		p.forgetOpening()
		p.to.deleteTopic("t")
		same(t, "the differences", p.verify(), "")
		contains(t, p.shown, "deleted after their promotion: t.")
		p.promote()
	})
}

func TestAGroupMayBeBehindLikeTheRecords(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.start()
		p.kill()
		p.from.write("a=1")
		p.from.commit("g", 1)
		same(t, "the differences", p.verify(), "")
		contains(t, p.shown, "has not copied the offsets of these groups yet: g.")
	})
}

// keeps I14
func TestAMirrorInTheOtherDirectionWaits(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		back := newPair(p.to, p.from)
		p.start()
		back.start()
		p.to.CreateTopic("own", 1)
		settle()
		p.to.failOver()
		settle()
		same(t, "the main cluster's topics", p.from.topics(), []string{metadata.MirrorTopic, "t"})
		p.kill()
		back.kill()
		time.Sleep(2 * mirror.AbandonedAfter)
		back.start()
		time.Sleep(time.Minute)
		alone, _ := back.mirror.Status()
		same(t, "the failures while neither copies", alone.Failures, 1)
		contains(t, alone.Warnings, "Only the source has: own.")
		p.start()
		p.restore()
		settle()
		same(t, "the new standby's topics", p.from.topics(), []string{metadata.MirrorTopic, "own", "t"})
		for _, m := range []*copying.Mirror{p.mirror, back.mirror} {
			status, _ := m.Status()
			same(t, "the failures", status.Failures, 0)
		}
	})
}

// keeps I13
func TestTheMainClusterKeepsWhatTheStandbyHasExpired(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.configure("retention.ms", new("-1"))
		p.from.write("a=old")
		p.options.Retention = new(int64(15_000))
		p.start()
		time.Sleep(time.Minute)
		p.promote()
		back, _ := p.reverse()
		back.start()
		contains(t, []any{back.verify(), back.shown}, `retention.ms is "15000" at the source, and "-1" in the target: t.`)
		back.promote()
		same(t, "the records of both", []string{p.from.values(), p.to.values()}, []string{"old", ""})
		same(t, "the configs", p.from.configs(), map[string]string{"retention.ms": "-1"})

		p, _ = back.reverse()
		p.options.Retention = new(int64(0))
		p.start()
		same(t, "the standby's configs without --retention", p.to.configs(), map[string]string{"retention.ms": "-1"})
	})
}

// keeps I7
func TestAPromotionWaitsForAGroupWithoutOffsets(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.write("a=1", "a=2")
		p.start()
		member := p.to.newClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		p.to.WaitForGroup("g", 1)
		p.from.commit("g", 1)
		contains(t, p.verify(), "no offset in the copy")
		failover, err := switching.NewFailover(t.Context(), p.to.cluster(), nil)
		must.Succeed(t, err)
		contains(t, failover.TargetWarnings, "members here: g.")
		time.AfterFunc(5*time.Second, func() { p.from.write("a=while it waits") })
		contains(t, p.tryPromote(), "nothing was promoted: the offsets of these groups cannot be set")
		time.AfterFunc(5*time.Second, member.Close)
		same(t, "the result", p.promote(), switching.PromotionResult{Topics: 1, Groups: 1})
		same(t, "the offset", p.to.committed("g").At, int64(1))
	})
}

// keeps I5
func TestAGroupThatIsResetInTheTargetStaysThere(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.write("a=1", "a=2", "a=3", "a=4")
		p.from.commit("g", 2)
		p.start()
		p.to.commit("g", 4)
		p.from.commit("g", 3)
		settle()
		p.to.commit("g", 1)
		time.Sleep(2 * mirror.GroupReviewInterval)
		p.to.newClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		p.to.WaitForGroup("g", 1)
		contains(t, p.promote().Warnings, "keep those offsets: g")
		same(t, "the offset", p.to.committed("g").At, int64(1))
	})
}

// keeps I13
func TestARemovedUserDoesNotReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(newPlace(t, 1, asSuperUser...), newPlace(t, 1, asSuperUser...))
		p.from.CreateTopic("t", 1)
		p.from.grant("intern", "t")
		p.from.grant("changed", "t")
		p.start()
		p.kill()
		p.from.revoke("intern", "t")
		p.from.grant("changed", "t")
		changed := p.from.versionOf("changed")
		same(t, "the differences", p.verify(), "")
		contains(t, p.shown, "Only the target has: the ACL of User:intern on topic t, user intern.")
		contains(t, p.shown, "neither changes nor removes them: changed.")
		p.to.failOver()
		p.to.grant("new", "t")
		contains(t, p.restore(), "Remove them in the new one too: the ACL of User:intern on topic t, user intern.")
		newPair(p.to, p.from).start()
		same(t, "the rights", p.from.rights(), []string{"User:changed", "User:new", "changed", "new"})
		same(t, "the password that the failover has missed", p.from.versionOf("changed"), changed)
	})
}

// keeps I13
func TestTheEndOfARehearsalNamesTheRightsThatDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(newPlace(t, 1, asSuperUser...), newPlace(t, 1, asSuperUser...))
		p.from.CreateTopic("t", 1)
		p.from.grant("removed", "t")
		p.start()
		p.to.failOver()
		p.to.revoke("removed", "t")
		for i := range 6 {
			p.to.grant(fmt.Sprint("tester", i), "t")
		}
		r, rehearsalErr := switching.NewRehearsal(t.Context(), p.from.cluster(), p.to.cluster(), nil)
		promotion, promotionErr := switching.NewPromotion(t.Context(), p.from.cluster(), p.to.cluster(), mirror.Choice{})
		must.Succeed(t, errors.Join(rehearsalErr, promotionErr))
		for _, warnings := range [][]string{r.Warnings, promotion.Warnings} {
			contains(t, warnings, "to the main cluster: the ACL of User:tester0 on topic t,")
			contains(t, warnings, "user tester5.")
			contains(t, warnings, "has ended: the ACL of User:removed on topic t, user removed.")
		}
	})
}

// keeps I12
func TestLateRecordsAreRestoredByTheRulesOfALoss(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.configure("cleanup.policy", new("compact"))
		p.from.CreateTopic("u", 1)
		early, open := p.from.begin("early"), p.from.begin("open")
		produce(t, open, "t", 0, "open=begun")
		produce(t, early, "t", 0, "early=copied")
		p.from.end(early, kgo.TryCommit)
		p.from.write("kept=copied")
		p.start()
		p.kill()
		p.from.end(open, kgo.TryCommit)
		p.from.write("kept=late", "replaced=late", "deleted=late", "erased=late")
		retrying := newSurvivor(p.from)
		retrying.write(p.from, "u", "acknowledged")
		retrying.write(p.from, "u", "sent again")
		p.from.commit("only here", 3)
		p.to.failOver()
		p.to.write("replaced=new", "deleted")
		p.to.erase("erased")
		retrying.sequences["u"]--
		retrying.write(p.to, "u", "sent again")

		p.restore()
		same(t, "the compacted topic", p.to.values(), "copied copied new  begun late")
		same(t, "the other", valuesIn(p.to, "u"), []string{"sent again", "acknowledged"})
		newPair(p.to, p.from).start()
		p.from.reconnect()
		same(t, "the offset of a group that was never copied", p.from.committed("only here").At, int64(3))
	})
}

// keeps I12
func TestAReversalContinuesAfterAChangeOfLeader(t *testing.T) {
	// A record with this key takes a fetch of its own, so a leader can also change when a partition is partly restored.
	random := make([]byte, 300<<10)
	_, err := rand.NewChaCha8([32]byte{}).Read(random)
	must.Succeed(t, err)
	largeKey := hex.EncodeToString(random)
	for _, side := range []string{"old main", "new main"} {
		for request, restarted := int64(0), true; restarted; request++ {
			restarted = false
			t.Run(fmt.Sprint(side, " ", request), func(t *testing.T) {
				withPair(t, quire, func(t *testing.T, p *pair) {
					p.from.CreateTopic("u", 2)
					p.from.write("a=copied")
					p.start()
					p.kill()
					p.from.write(largeKey+"=late", largeKey+"=later", largeKey+"=last")
					produce(t, p.from.client, "u", 0, "a=first")
					produce(t, p.from.client, "u", 1, "a=second")
					p.to.failOver()
					p.to.write("a=new")

					pr := newProcess(math.MaxInt64)
					hasRestarted := pr.restartAt(map[string]*place{"old main": p.from, "new main": p.to}[side], request)
					_, _, err := p.restoreAs(t.Context(), pr, refuseExport)
					restarted = hasRestarted()
					must.Succeed(t, err)
					if request == 0 && !restarted {
						t.Fatal("the node was never restarted")
					}
					var values []string
					for _, partition := range slices.Concat(p.to.read("t"), p.to.read("u")) {
						for _, r := range partition.Records {
							values = append(values, r.Value)
						}
					}
					same(t, "the records", values, []string{"copied", "new", "late", "later", "last", "first", "second"})
					same(t, "the counts", p.restored, map[string]lostrecords.Counts{
						"t-0": {lostrecords.Restored: 3}, "u-0": {lostrecords.Restored: 1}, "u-1": {lostrecords.Restored: 1},
					})
				})
			})
		}
	}
}

// keeps I12
func TestLateRecordsThatCannotBeRestoredAreExported(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.CreateTopic("recreated", 1)
		p.options.ExcludedGroups = []string{"local"}
		p.start()
		p.to.failOver()
		p.from.write("a=trimmed", "a=late")
		p.from.commit("local", 1)
		produce(t, p.from.client, "recreated", 0, "a=late")
		p.to.write("a=new")
		must.Succeed(t, p.to.trim("t", 0, 1))
		p.to.deleteTopic("recreated")
		p.to.CreateTopic("recreated", 1)

		exported := exports{}
		r, _, err := p.restoreAs(t.Context(), newProcess(math.MaxInt64), exported.store)
		must.Succeed(t, err)
		contains(t, r.Warnings, "lose their offsets in the diverged topics: local.")
		contains(t, r.Warnings, "beyond the failover: recreated, t.")
		same(t, "the planned exports", r.NeedsExport(), []string{"recreated", "t"})
		same(t, "the export", exported, exports{"t": {"trimmed", "late"}, "recreated": {"late"}})
		same(t, "the restored records", []any{p.to.values(), valuesIn(p.to, "recreated")}, []any{"late", []string(nil)})
	})
}

// keeps I12
func TestATopicWithALatePartitionIsExported(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.start()
		p.to.failOver()
		p.from.grow("t")
		p.from.write("a=first")
		produce(t, p.from.client, "t", 1, "a=second")
		exported := exports{}
		r, _, err := p.restoreAs(t.Context(), newProcess(math.MaxInt64), exported.store)
		must.Succeed(t, err)
		same(t, "the planned exports", r.NeedsExport(), []string{"t"})
		same(t, "the export and the restored records", []any{exported, p.to.values()}, []any{exports{"t": {"first", "second"}}, ""})
	})
}

// keeps I13
func TestLateSchemasReplaceNone(t *testing.T) {
	for _, restores := range []bool{true, false} {
		withPair(t, quire, func(t *testing.T, p *pair) {
			p.from.registerField("first")
			p.from.register("", "int")
			p.start()
			p.kill()
			late := p.from.registerField("late")
			p.from.callRegistry("DELETE", "/subjects/int", "")
			p.to.failOver()
			live := p.to.registerField("live")
			if restores {
				warnings := p.restore()
				contains(t, warnings, "version 2 of subject 's' becomes version 3")
				contains(t, warnings, "left out: the deletion of subject 'int'")
			} else {
				replay := func(topic string, records iter.Seq2[*kgo.Record, error]) (string, error) {
					for r, err := range records {
						if must.Succeed(t, err); topic == metadata.SchemasTopic {
							must.Succeed(t, p.to.client.ProduceSync(t.Context(), r).FirstErr())
						}
					}
					return topic, nil
				}
				must.Succeed(t, p.reverseAs(newProcess(math.MaxInt64), replay))
			}
			for path, want := range map[string]string{
				"/schemas/ids/" + late: "late", "/schemas/ids/" + live: "live", "/subjects/int/versions": "[1]",
				"/subjects/s/versions/2": "live", "/subjects/s/versions/3": "late", "/subjects/s/versions/latest": `"id":` + live,
			} {
				contains(t, p.to.callRegistry("GET", path, ""), want)
			}
		})
	}
}

// keeps I13
func TestLateSchemasReplaceNoneThatIsRegisteredAtTheSameTime(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.registerField("first")
		p.start()
		p.kill()
		late := p.from.registerField("late")
		p.to.failOver()
		var live string
		p.to.setHook(func(req kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
			writes := calls.ServiceOf(req) == calls.Registry || req.Key() == kmsg.Produce.Int16()
			if writes && live == "" {
				live = p.to.registerField("live")
			}
			return send()
		})
		p.restore()
		for path, want := range map[string]string{"2": live, "3": late, "latest": live} {
			contains(t, p.to.callRegistry("GET", "/subjects/s/versions/"+path, ""), `"id":`+want+",")
		}
		contains(t, p.to.callRegistry("POST", "/quire/late-records", `{"end":1,"records":[]}`), "changed meanwhile")
	})
}

func TestLateSchemasReachAClusterWhoseRegistryIsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(newPlace(t, 1), newPlace(t, 1, quiretest.With("schema.registry.listener", "")))
		p.from.registerField("first")
		p.start()
		p.kill()
		p.from.registerField("belated")
		p.to.failOver()
		p.restore()
		same(t, "the registries", len(p.to.SchemaRegistryURLs()), 0)
		contains(t, p.to.read(metadata.SchemasTopic), "belated")
	})
}
