package mirror_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/quiretest"
)

func (p *place) tryCreate(name string) error {
	_, err := p.admin.CreateTopic(p.t.Context(), 1, -1, nil, name)
	return err
}

// autoCreate asks for a topic as Java's consumer does.
func (p *place) autoCreate(name string) error {
	req := client.NewMetadataRequest([]string{name})
	req.AllowAutoTopicCreation = true
	resp, err := req.RequestWith(p.t.Context(), p.client)
	must.Succeed(p.t, err)
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (p *pair) promoteOnly(topics ...string) {
	p.t.Helper()
	_, err := p.promoteAs(newProcess(math.MaxInt64), topics...)
	must.Succeed(p.t, err)
}

// keeps I9
func TestTheNameOfADeletedCopyIsReserved(t *testing.T) {
	withEachKind(t, func(t *testing.T, p *pair) {
		p.from.CreateTopic("gone", 1)
		p.from.CreateTopic("wanted", 1)
		p.from.CreateTopic("u", 1)
		p.from.write("a=1")
		p.start()
		p.kill()
		p.from.deleteTopic("gone")
		for _, name := range []string{"t", "gone", "wanted"} {
			p.to.deleteTopic(name)
			contains(t, p.to.autoCreate(name), "UNKNOWN_TOPIC")
			contains(t, p.to.tryCreate(name), "POLICY_VIOLATION")
		}
		p.wantState(mirror.Reserved, "no copy yet")
		contains(t, p.verify(), "has no copy")
		for range 2 {
			p.to.failOver("wanted")
		}
		p.start()
		must.Succeed(t, errors.Join(p.to.tryCreate("gone"), p.to.tryCreate("wanted")))
		p.wantEqual()
	})
}

// keeps I9
func TestNoCheckPassesWhileATopicIsInTheWay(t *testing.T) {
	withEachKind(t, func(t *testing.T, p *pair) {
		p.start()
		p.to.CreateTopic("u", 1)
		p.from.CreateTopic("u", 1)
		produce(t, p.from.client, "u", 0, "a=1")
		contains(t, p.verify(), "another topic of that name")
		contains(t, p.tryPromote(), "some topics have no copy")
		p.promoteOnly("t")
		contains(t, p.tryPromote(), "some topics have no copy")
		settle()
		p.kill()
		p.to.deleteTopic("u")
		contains(t, p.to.autoCreate("u"), "UNKNOWN_TOPIC")
		same(t, "the result", p.promote(), switching.PromotionResult{Topics: 1})
		same(t, "the copy", p.to.read("u"), p.from.read("u"))
	})
}

// keeps I10
func TestAPromotedTopicIsCopiedAgainOnlyOnRequest(t *testing.T) {
	withEachKind(t, func(t *testing.T, p *pair) {
		p.from.CreateTopic("u", 1)
		p.from.write("a=old")
		p.start()
		suspended := p.link()
		before, _, err := suspended.Survey(t.Context())
		must.Succeed(t, err)
		p.promoteOnly("t")
		_, _, err = switching.Reserve(t.Context(), p.to.cluster(), []string{"t"})
		contains(t, err, "delete it first")
		p.to.deleteTopic("t")
		contains(t, copying.CreateCopies(t.Context(), suspended, before, []string{"t"}, private.Mirroring), "was promoted")
		p.kill()
		p.start()
		p.to.CreateTopic("t", 1)
		p.to.write("a=new")
		contains(t, p.promote().Warnings, "no longer be checked for late records: t")
		same(t, "the records", p.to.values(), "new")

		p.to.deleteTopic("t")
		names, left, err := switching.Reserve(t.Context(), p.to.cluster(), nil)
		must.Succeed(t, err)
		settle()
		same(t, "the names and the records", []any{names, left, p.to.values()}, []any{[]string{"t"}, []string{"u"}, "old"})
	})
}

func readRight(user, topic string) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + user).AllowHosts("*").Topics(topic).Operations(kadm.OpRead)
}

// grant creates a user who may read a topic.
func (p *place) grant(user, topic string) {
	upsert := kadm.UpsertSCRAM{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}
	_, err := p.admin.AlterUserSCRAMs(p.t.Context(), nil, []kadm.UpsertSCRAM{upsert})
	must.Succeed(p.t, err)
	p.createACLs(readRight(user, topic))
}

func (p *place) revoke(user, topic string) {
	_, userErr := p.admin.AlterUserSCRAMs(p.t.Context(), []kadm.DeleteSCRAM{{User: user, Mechanism: kadm.ScramSha256}}, nil)
	_, ruleErr := p.admin.DeleteACLs(p.t.Context(), readRight(user, topic).ResourcePatternType(kadm.ACLPatternLiteral))
	must.Succeed(p.t, errors.Join(userErr, ruleErr))
}

// rights returns the users, and the principals of the ACLs.
func (p *place) rights() (names []string) {
	rules, rulesErr := client.Once(p.client).DescribeACLs(p.t.Context(), nil)
	users, usersErr := p.admin.DescribeUserSCRAMs(p.t.Context())
	must.Succeed(p.t, errors.Join(rulesErr, usersErr))
	for _, rule := range rules {
		names = append(names, rule.Principal)
	}
	return mirror.Sorted(names, slices.Collect(maps.Keys(users)))
}

var asSuperUser = []quiretest.Option{authorizer[0], quiretest.With("super.users", "User:ANONYMOUS")}

// keeps I10
func TestRevokedRightsStayRevokedAfterAPromotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(newPlace(t, 1, asSuperUser...), newPlace(t, 1, asSuperUser...))
		p.from.CreateTopic("t", 1)
		p.from.CreateTopic("u", 1)
		p.from.grant("all", "*")
		p.start()
		p.to.revoke("all", "*")
		settle()
		same(t, "the rights of a standby", p.to.rights(), []string{"User:all", "all"})
		p.promoteOnly("t")
		p.to.revoke("all", "*")
		p.from.grant("of-t", "t")
		p.from.grant("of-u", "u")
		p.kill()
		p.from.createACLs(readRight("wide", "*"))
		p.start()
		contains(t, p.promote().Warnings, "needs them: User:wide on *.")
		same(t, "the rights", p.to.rights(), []string{"User:of-u", "of-t", "of-u"})
	})
}

func (p *place) commitIn(group, topic string, offset int64) {
	var at kadm.Offsets
	at.AddOffset(topic, 0, offset, -1)
	must.Succeed(p.t, p.admin.CommitAllOffsets(p.t.Context(), group, at))
}

// keeps I10
func TestAGroupOfAPromotedTopicKeepsItsChanges(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.CreateTopic("u", 1)
		p.from.write("a=1", "a=2", "a=3", "a=4")
		p.from.commit("other", 2)
		for _, group := range []string{"reset", "deleted", "untouched"} {
			p.from.commit(group, 2)
			p.from.commitIn(group, "u", 0)
		}
		p.start()
		p.promoteOnly("u")
		p.to.commit("reset", 1)
		_, err := p.to.admin.DeleteGroups(t.Context(), "deleted", "other")
		must.Succeed(t, err)
		p.from.commit("reset", 3)
		p.from.commit("untouched", 3)
		s := &mirror.Sweeper{Link: p.link()}
		must.Succeed(t, errors.Join(s.Sweep(t.Context()), s.Sweep(t.Context())))
		settle()
		status, _ := p.mirror.Status()
		contains(t, status.Warnings, "deleted in the target: deleted, reset")
		for group, want := range map[string]int64{"reset": 1, "deleted": 0, "untouched": 3, "other": 2} {
			same(t, group, p.to.committed(group).At, want)
		}
	})
}

func TestAGroupThatMovesInStagesLosesNoOffset(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.CreateTopic("u", 1)
		p.from.write("a=1", "a=2")
		p.from.commit("g", 1)
		p.from.commitIn("g", "u", 0)
		p.start()
		p.promoteOnly("u")
		member := p.to.newClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("u"), kgo.DisableAutoCommit())
		p.to.WaitForGroup("g", 1)
		p.from.commit("g", 2)
		settle()
		member.Close()
		time.Sleep(2 * mirror.GroupReviewInterval)
		same(t, "the offset after the members have left", p.to.committed("g").At, int64(2))
		p.to.deleteTopic("t")
		time.Sleep(2 * mirror.GroupReviewInterval)
		same(t, "the offset in a new copy", p.to.committed("g").At, int64(2))
		_, err := p.to.admin.DeleteGroup(t.Context(), "g") // as if it had expired
		must.Succeed(t, err)
		p.promote()
		same(t, "the offset after the promotion", p.to.committed("g").At, int64(2))
	})
}

// keeps I9
func TestANewTopicUnderAPromotedNamePassesNoCheck(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.CreateTopic("u", 1)
		p.start()
		p.promote()
		p.from.deleteTopic("t")
		p.from.CreateTopic("t", 1)
		p.from.write("a=new")
		same(t, "the late offsets", p.promote().Late, []switching.Late{{TopicPartition: client.TopicPartition{Topic: "t"}, From: 0, To: 1}})
		p.to.deleteTopic("t")
		contains(t, p.verify(), "has no copy")
		contains(t, p.tryPromote(), "under the names of promoted ones: t")

		back, _ := p.reverse()
		back.promote()
		p.from.failOver("t")
		p, _ = back.reverse()
		p.start()
		same(t, "the records after a round trip", p.to.values(), "new")
	})
}

// A survivor is an idempotent producer that keeps its id and its sequence numbers when it reaches another cluster.
type survivor struct {
	id        int64
	epoch     int16
	sequences map[string]int32
}

func newSurvivor(at *place) *survivor {
	c := at.newClient()
	defer c.Close()
	id, epoch, err := c.ProducerID(at.t.Context())
	must.Succeed(at.t, err)
	return &survivor{id, epoch, map[string]int32{}}
}

// write returns once the value is acknowledged. Like Java's producer, it raises its epoch if the log expects another sequence number.
func (s *survivor) write(at *place, topic, value string) {
	c, ctx := transfer.NewCluster(at.pool, at.Addrs()), at.t.Context()
	err := c.Retry(ctx, nil, func() error {
		b := record.NewBuilder()
		b.ProducerID, b.ProducerEpoch, b.BaseSequence = s.id, s.epoch, s.sequences[topic]
		b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)})
		batch, err := b.Batch(nil)
		must.Succeed(at.t, err)
		topics := []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
		req := client.UpTo{Request: &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 5000, Topics: topics}, Version: 9}
		resp, err := client.AskAny[*kmsg.ProduceResponse](ctx, c.Direct, req)
		if err != nil {
			return err
		}
		if err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); errors.Is(err, kerr.OutOfOrderSequenceNumber) {
			s.epoch++
			clear(s.sequences)
		}
		return client.Transient(err)
	})
	same(at.t, "LIVENESS: the error of a producer that lives on", fmt.Sprint(err), "<nil>")
	s.sequences[topic]++
}

func TestAProducerThatOutlivesAFailoverSharesItsIDWithNone(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		newSurvivor(p.from)
		newSurvivor(p.to) // its broker has a block of ids
		old := newSurvivor(p.from)
		old.write(p.from, "t", "old1")
		p.start()
		p.to.failOver()
		fresh := newSurvivor(p.to)
		fresh.write(p.to, "t", "new1")
		fresh.write(p.to, "t", "new2")
		old.write(p.to, "t", "old2")
		same(t, "the records", p.to.values(), "old1 new1 new2 old2")
		p.from.CreateTopic("u", 1)
		settle()
		same(t, "the next ids", []int64{newSurvivor(p.from).id, newSurvivor(p.to).id}, []int64{old.id + 1, fresh.id + 1})
	})
}

func TestEachFailoverSkipsSchemaIDs(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.register("", "int")
		p.start()
		p.to.failOver()
		back, _ := p.reverse()
		back.start()
		back.kill()
		contains(t, p.to.register("", "long"), `"id":1000002`)
		p.from.failOver()
		contains(t, p.from.register("", "string"), `"id":2000002`)
		contains(t, p.from.register(":.other:", "string"), `"id":2000002`)
	})
}
