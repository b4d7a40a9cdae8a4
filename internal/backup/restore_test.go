package backup

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/quiretest"
)

func TestRoundTrip(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 1, quiretest.With("log.retention.ms", "-1")), Store{newMemory()}
		s.createTopic("t", 4, "segment.ms=123456")
		for range 3 { // the source's leader epochs get ahead
			s.Restart(1)
			s.fill("t", 0, 5)
		}
		s.fill("t", 1, 5)
		s.trim("t", 1, 5)
		for range 3 {
			s.client.Produce(t.Context(), &kgo.Record{Topic: "t", Partition: 2}, nil)
		}
		ok(t, s.client.Flush(t.Context()))
		s.trim("t", 2, 2)
		c := s.newClient(kgo.TransactionalID("a"))
		for _, commit := range []bool{true, false, true} {
			ok(t, c.BeginTransaction())
			produce(t, c, "t", 0, "k=txn")
			ok(t, c.EndTransaction(t.Context(), kgo.TransactionEndTry(commit)))
		}
		ok(t, c.BeginTransaction())
		produce(t, c, "t", 0, "k=open")
		produce(t, s.client, "t", 0, "k=behind")
		s.commit("g", "t", 0, 7)
		s.backUp(store)
		ok(t, c.EndTransaction(t.Context(), kgo.TryAbort))
		time.Sleep(time.Second)
		want := s.read("t")

		target := newSite(t, 3)
		target.restore(store, RestoreOptions{Replicas: 3})
		for id := 1; id <= 3; id++ { // every replica gets to lead
			same(t, "the restored topic", target.read("t"), want)
			target.Restart(id)
			time.Sleep(5 * time.Second)
		}
		same(t, "the group", target.committed("g", "t"), map[int32]string{0: "7 -1 note"})
		configs, err := target.admin.DescribeTopicConfigs(t.Context(), "t")
		ok(t, err)
		for _, c := range configs[0].Configs {
			if want, set := map[string]string{"segment.ms": "123456", "retention.ms": "-1"}[c.Key]; set {
				same(t, c.Key, c.MaybeValue(), want)
			}
		}
		produce(t, target.client, "t", 1, "k=next")
		same(t, "the end after a write", target.read("t")[1].End, int64(6))
	})
}

// Both clusters give out the same first producer id, so the new batch would look like a duplicate of the restored one.
func TestRestoredProducersAreNotTheTargets(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, target, store := newSite(t, 1), newSite(t, 1), Store{newMemory()}
		s.createTopic("t", 1)
		produce(t, s.client, "t", 0, "k=old")
		s.backUp(store)
		target.restore(store, RestoreOptions{})
		produce(t, target.client, "t", 0, "k=new")
		same(t, "the records", values(target.read("t")...), []string{"k=old", "k=new"})
	})
}

func TestClosedUntilCompleteAndContinued(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 1), Store{newMemory()}
		target := newSite(t, 1, quiretest.With("log.retention.check.interval.ms", "1000"), quiretest.With("log.initial.task.delay.ms", "0"))
		s.createTopic("t", 1)
		s.fill("t", 0, 10)
		c := s.newClient(kgo.TransactionalID("a"))
		ok(t, c.BeginTransaction())
		produce(t, c, "t", 0, "k=committed later")
		s.backUp(store)
		p := target.restore(store, RestoreOptions{KeepClosed: true, Configs: map[string]string{"retention.ms": "1"}})
		fails(t, errors.New(strings.Join(p.Warnings, " ")), "Retention deletes them")
		target.checkClosed("t")
		target.Kill(1)
		target.Restart(1)
		time.Sleep(20 * time.Second) // retention, and the check for hanging transactions, have their turn
		target.checkClosed("t")
		b := target.backUp(Store{newMemory()})
		fails(t, errors.New(strings.Join(b.Warnings, " ")), "restore is not complete")

		ok(t, c.EndTransaction(t.Context(), kgo.TryCommit))
		s.trim("t", 0, 4)
		s.fill("t", 0, 3)
		s.backUp(store)
		p = target.restore(store, RestoreOptions{})
		same(t, "the action and the warnings", []any{p.Topics[0].Action, len(p.Warnings)}, []any{ContinueTopic, 0})
		time.Sleep(20 * time.Second)
		same(t, "the topic", target.read("t"), s.read("t"))
	})
}

func TestRestoreStartsOverOrRefuses(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 1), Store{newMemory()}
		s.createTopic("t", 1)
		s.createTopic("other", 1)
		s.fill("t", 0, 5)
		first, want := s.backUp(store), s.read("t")
		s.fill("t", 0, 5)
		s.backUp(store)
		stale := s.restore(store, RestoreOptions{Topics: map[string]string{"t": "u"}, KeepClosed: true})
		_, err := NewPlan(t.Context(), s.cluster(), store, RestoreOptions{Topics: map[string]string{"other": "u"}})
		fails(t, err, "never overwrites")

		r := private.RestoreWrite{TopicID: stale.Topics[0].id, Origin: stale.Topics[0].origin.String(), After: 10}
		corrupt := record.Batch(record.AppendGap(nil, 0))
		corrupt.SetBaseOffset(10)
		corrupt[30]++
		for _, bad := range [][]byte{record.AppendGap(nil, 0), corrupt, corrupt[:40]} {
			r.Size = len(bad)
			resp, err := s.cluster().AskPrivate(t.Context(), s.Addr(1),
				private.BackupRequest{Op: private.BackupWrite, Writes: []private.RestoreWrite{r}}, bad)
			ok(t, err)
			fails(t, errors.New(resp.Writes[0].Message), "INVALID_RECORD")
		}

		p := s.restore(store, RestoreOptions{Backup: first.ID, Topics: map[string]string{"t": "u"}})
		same(t, "the action", p.Topics[0].Action, RestartTopic)
		same(t, "the topic", s.read("u"), want)
	})
}

func TestRestoreSurvivesFailover(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, target, store := newSite(t, 1), newSite(t, 3), Store{newMemory()}
		s.createTopic("t", 3)
		for i := range 60 {
			s.fill("t", int32(i%3), 1)
		}
		s.backUp(store)
		_, err := restore(t.Context(), target.hooked(before("write", 8, func() { target.Kill(2) })), store, RestoreOptions{Replicas: 3})
		ok(t, err)
		target.Restart(2)
		time.Sleep(5 * time.Second)
		target.Stop(1)
		same(t, "the topic", target.read("t"), s.read("t"))
	})
}

func TestUntil(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 1), Store{newMemory()}
		s.createTopic("t", 2)
		s.createTopic("table", 1, "cleanup.policy=compact")
		s.fill("t", 0, 5)
		until, want := time.Now(), s.read("t")
		time.Sleep(time.Second)
		s.fill("t", 0, 5)
		s.fill("t", 1, 5)
		s.commit("g", "t", 0, 9)
		s.backUp(store)
		p := s.restore(store, RestoreOptions{Topics: map[string]string{"t": "u", "table": "v"}, Until: until})
		if !strings.Contains(strings.Join(p.Warnings, "\n"), "Topic table is compacted") {
			t.Errorf("the warnings are %q", p.Warnings)
		}
		same(t, "the topic", s.read("u"), want)
		same(t, "the group", s.committed("g", "u"), map[int32]string{0: "5 -1 note"})
	})
}

func TestGroupWithMembersKeepsTopicsClosed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 1), Store{newMemory()}
		s.createTopic("t", 1)
		s.fill("t", 0, 5)
		s.commit("g", "t", 0, 2)
		s.backUp(store)
		member := s.newClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		ok(t, member.PollFetches(t.Context()).Err())
		o := RestoreOptions{Topics: map[string]string{"t": "u"}}
		_, err := restore(t.Context(), s.cluster(), store, o)
		fails(t, err, "has members")
		s.checkClosed("u")
		member.Close()
		s.restore(store, o)
		same(t, "the group", s.committed("g", "u"), map[int32]string{0: "2 -1 note"})
	})
}

func storeOf(t *testing.T, manifest *Manifest, packs ...[]byte) *memory {
	m := newMemory()
	content, err := manifest.encode()
	ok(t, err)
	for key, value := range map[string][]byte{startedName: nil, manifestName: content, doneName: nil} {
		m.objects[runKey(manifest.ID, key)] = value
	}
	for i, pack := range packs {
		m.objects[packKey(manifest.Packs[i].Name)] = pack
	}
	return m
}

// oldMessage returns a message of format 0 or 1 with the key k.
func oldMessage(magic int8, offset, ms int64, attributes int8, value []byte) (m []byte) {
	if magic == 0 {
		m = (&kmsg.MessageV0{Offset: offset, Attributes: attributes, Key: []byte("k"), Value: value}).AppendTo(nil)
	} else {
		m = (&kmsg.MessageV1{Offset: offset, Magic: 1, Attributes: attributes, Timestamp: ms, Key: []byte("k"), Value: value}).AppendTo(nil)
	}
	binary.BigEndian.PutUint32(m[8:], uint32(len(m)-record.LogOverhead))
	binary.BigEndian.PutUint32(m[12:], crc32.ChecksumIEEE(m[16:]))
	return m
}

// Messages of formats 0 and 1 have no leader epoch, by which a former leader could find its place in the new leader's log.
func TestOldFormatsSurviveFailover(t *testing.T) {
	bubble(t, func(t *testing.T) {
		manifest, now := sampleManifest(nil, 0), time.Now().UnixMilli()
		part := &Partition{Start: 1}
		manifest.Packs, manifest.Topics[0].Partitions = nil, []*Partition{part}
		var packs [][]byte
		var want []string
		for i := range int64(12) { // three offsets each, of which the middle one is a gap
			magic, base, ms := int8(i/6), 3*i, []int64{-1, now}[i/6]
			two := func(base int64) []byte {
				return slices.Concat(oldMessage(magic, base, now, 0, []byte("a")), oldMessage(magic, base+2, now, 0, []byte("b")))
			}
			pack := two(base)
			if i%2 == 0 {
				inner, err := record.Compress(nil, two(base*int64(1-magic)), record.Gzip, record.DefaultLevel)
				ok(t, err)
				pack = oldMessage(magic, base+2, now, int8(record.Gzip), inner)
			}
			want = append(want, fmt.Sprintf("%d %d k=a", base, ms), fmt.Sprintf("%d %d k=b", base+2, ms))
			packs, manifest.Packs = append(packs, pack), append(manifest.Packs, Pack{fmt.Sprint(sampleID, "/", i), int64(len(pack))})
			part.End = base + 3
			part.Extents = append(part.Extents, Extent{Pack: int32(i), Size: int32(len(pack)), CRC: objectstore.Checksum(0, pack), End: part.End, MinTime: ms, MaxTime: ms})
		}
		s, store := newSite(t, 3), Store{storeOf(t, manifest, packs...)}
		checkGood(t, store)
		partition := func() kmsg.MetadataResponseTopicPartition {
			v, err := s.cluster().View(t.Context())
			ok(t, err)
			return v.Topics["t"].Partitions[0]
		}
		var former int
		_, err := restore(t.Context(), s.hooked(before("write", 5, func() { former = int(partition().Leader); s.Stop(former) })), store, RestoreOptions{})
		ok(t, err)
		s.Restart(former)
		time.Sleep(time.Minute)
		same(t, "the replicas in sync", len(partition().ISR), 3)
		for id := 1; id <= 3; id++ {
			same(t, "the topic", s.read("t"), []contents{{Start: 1, Stable: part.End, End: part.End, Records: want[1:]}})
			s.Restart(id)
			time.Sleep(5 * time.Second)
		}
	})
}

// A log may start further on than an index can count from 0.
func TestHighOffsets(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const high = 1 << 40
		batch := record.NewBuilder()
		batch.BaseOffset, batch.LeaderEpoch = high, 99
		batch.Add(record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte("k"), Value: []byte("v")})
		pack, err := batch.Batch(nil)
		ok(t, err)
		m := storeOf(t, sampleManifest(pack, high), pack)
		s := newSite(t, 3)
		s.restore(Store{m}, RestoreOptions{})
		for id := 1; id <= 3; id++ {
			got := s.read("t")
			same(t, "the offsets", []int64{got[0].Start, got[0].End, got[1].Start, got[1].End}, []int64{high, high + 1, high, high})
			same(t, "the records", values(got...), []string{"k=v"})
			s.Restart(id)
			time.Sleep(5 * time.Second)
		}
	})
}

func TestSecurityIsRestored(t *testing.T) {
	bubble(t, func(t *testing.T) {
		secured := []quiretest.Option{
			quiretest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), quiretest.With("super.users", "User:ANONYMOUS"),
		}
		s, target, store := newSite(t, 1, secured...), newSite(t, 3, secured...), Store{newMemory()}
		_, err := s.admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:ann").Topics("t").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternPrefixed))
		ok(t, err)
		_, err = s.admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("ann")}, {Type: "client-id"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1000}},
		}})
		ok(t, err)
		user := func(s *site, name string, mechanism kadm.ScramMechanism) {
			_, err = s.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: name, Mechanism: mechanism, Iterations: 4096, Password: "secret"}})
			ok(t, err)
			time.Sleep(time.Second)
		}
		user(s, "ann", kadm.ScramSha512)
		user(s, "bob", kadm.ScramSha256)
		user(target, "bob", kadm.ScramSha256)
		want, bob := s.backUp(store), target.backUp(Store{newMemory()}).Users[0]
		same(t, "the counts", []int{len(want.ACLs), len(want.Quotas), len(want.Users)}, []int{1, 1, 2})
		target.restore(store, RestoreOptions{})
		time.Sleep(time.Second)
		got := target.backUp(Store{newMemory()})
		same(t, "the restored security", []any{got.ACLs, got.Quotas, got.Users},
			[]any{want.ACLs, want.Quotas, []private.ScramCredential{want.Users[0], bob}})
	})
}

func TestNetworksInACLsAreRestored(t *testing.T) {
	bubble(t, func(t *testing.T) {
		secured := []quiretest.Option{
			quiretest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), quiretest.With("super.users", "User:ANONYMOUS"),
		}
		upgrade := func(s *site) {
			_, err := client.AskAny[*kmsg.UpdateFeaturesResponse](t.Context(), s.cluster().Direct, &kmsg.UpdateFeaturesRequest{
				TimeoutMillis: 5000, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "metadata.version", MaxVersionLevel: 32, UpgradeType: 1}},
			})
			ok(t, err)
			time.Sleep(time.Second)
		}
		s, target, store := newSite(t, 1, secured...), newSite(t, 1, secured...), Store{newMemory()}
		upgrade(s)
		_, err := s.admin.CreateACLs(t.Context(), kadm.NewACLs().Deny("User:ann").DenyHosts("10.0.0.0/8").Topics("t").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral))
		ok(t, err)
		time.Sleep(time.Second)
		want := s.backUp(store).ACLs
		same(t, "the number of ACLs", len(want), 1)
		_, err = NewPlan(t.Context(), target.cluster(), store, RestoreOptions{})
		fails(t, err, `"10.0.0.0/8", which needs metadata.version 4.4-IV1, and the cluster has 4.3-IV0`)
		upgrade(target)
		target.restore(store, RestoreOptions{})
		time.Sleep(time.Second)
		same(t, "the restored ACLs", target.backUp(Store{newMemory()}).ACLs, want)

		p := &Plan{ACLs: []ACL{{Host: "10.0.0.0/33"}, {Host: "*"}}}
		ok(t, p.checkHosts(t.Context()))
		same(t, "the ACLs and warnings after a malformed host", []int{len(p.ACLs), len(p.Warnings)}, []int{1, 1})
	})
}

// keeps I13
func TestAChosenTopicKeepsItsDeny(t *testing.T) {
	bubble(t, func(t *testing.T) {
		secured := []quiretest.Option{
			quiretest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
			quiretest.With("super.users", "User:ANONYMOUS"),
		}
		s, other, open, store := newSite(t, 1, secured...), newSite(t, 1, secured...), newSite(t, 1), Store{newMemory()}
		reading := func(pattern kadm.ACLPattern, name string) *kadm.ACLBuilder {
			return kadm.NewACLs().Topics(name).ResourcePatternType(pattern).Operations(kadm.OpRead)
		}
		revoked := reading(kadm.ACLPatternLiteral, "payments").Allow("User:revoked").AllowHosts("*")
		for _, b := range []*kadm.ACLBuilder{
			revoked, reading(kadm.ACLPatternPrefixed, "pay").Deny("User:intern"),
			reading(kadm.ACLPatternLiteral, "payments").Allow("User:ann"),
		} {
			_, err := s.admin.CreateACLs(t.Context(), b)
			ok(t, err)
		}
		s.createTopic("payments", 1)
		s.backUp(store)
		_, err := s.admin.DeleteACLs(t.Context(), revoked)
		ok(t, err)
		time.Sleep(time.Second)
		restoreAs := func(target *site, name string) (principals []string) {
			target.restore(store, RestoreOptions{Topics: map[string]string{"payments": name}})
			rules, err := target.cluster().AnyBroker().DescribeACLs(t.Context(), nil)
			ok(t, err)
			for _, rule := range rules {
				if rule.CoversTopic(name) {
					principals = append(principals, rule.Permission.String()+" "+rule.Principal)
				}
			}
			return slices.Sorted(slices.Values(principals))
		}
		same(t, "the ACLs of a copy", restoreAs(s, "copy"), []string{"ALLOW User:ann", "DENY User:intern"})
		same(t, "the ACLs of a copy that the prefix covers", restoreAs(s, "payments-2"), []string{"ALLOW User:ann", "DENY User:intern"})
		same(t, "the ACLs in another cluster", restoreAs(other, "payments"), []string{"DENY User:intern"})

		chosen := RestoreOptions{Topics: map[string]string{"payments": ""}}
		_, err = NewPlan(t.Context(), open.cluster(), store, chosen)
		fails(t, err, "add --no-security")
		chosen.NoSecurity = true
		open.restore(store, chosen)
	})
}

func TestRightsAreNeeded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSite(t, 1, quiretest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), quiretest.With("allow.everyone.if.no.acl.found", "true"))
		store := Store{newMemory()}
		s.createTopic("t", 1)
		s.createTopic("hidden", 1)
		s.backUp(store)
		create := func(b *kadm.ACLBuilder) {
			_, err := s.admin.CreateACLs(t.Context(), b.ResourcePatternType(kadm.ACLPatternLiteral))
			ok(t, err)
			time.Sleep(time.Second)
		}
		create(kadm.NewACLs().Allow("User:ann").Topics("hidden").Operations(kadm.OpRead))
		_, err := Create(t.Context(), s.cluster(), store, small)
		fails(t, err, "topic hidden needs Read")
		create(kadm.NewACLs().Allow("User:ANONYMOUS").Clusters().Operations(kadm.OpDescribe, kadm.OpCreate, kadm.OpClusterAction))
		_, err = Create(t.Context(), s.cluster(), store, CreateOptions{Topics: []string{"t"}})
		fails(t, err, "needs Alter on the cluster")
		_, err = NewPlan(t.Context(), s.cluster(), store, RestoreOptions{Topics: map[string]string{"t": "u"}})
		fails(t, err, "needs Alter on the cluster")
		_, err = s.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"quire.restore": new("x")}, "u")
		fails(t, err, "CLUSTER_AUTHORIZATION_FAILED")
	})
}

// A share group that had no position would start at the end, and skip its backlog.
func TestAShareGroupKeepsItsStartOffsets(t *testing.T) {
	bubble(t, func(t *testing.T) {
		source, target, store := newSite(t, 1), newSite(t, 1), Store{newMemory()}
		source.createTopic("t", 2)
		source.fill("t", 1, 5)
		source.commit("g", "t", 0, 0) // creates the coordinator
		want, c := Group{Name: "queue", Offsets: []GroupOffset{{Topic: "t", Partition: 1, Offset: 3}}, Share: true}, source.cluster()
		ok(t, c.Retry(t.Context(), nil, func() error { return c.SetOffsets(t.Context(), want, "") }))
		source.backUp(store)
		target.restore(store, RestoreOptions{})
		same(t, "the share groups", target.backUp(Store{newMemory()}).Groups[1:], []Group{want})
	})
}

// A share group's lag needs the leader of each of its partitions. A backup does not need the lag.
func TestAShareGroupsOtherTopicMayBeOffline(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSite(t, 3)
		s.createTopic("t", 1)
		_, err := s.admin.CreateTopic(t.Context(), 3, 1, nil, "other") // one partition on each node
		ok(t, err)
		s.fill("t", 0, 5)
		s.commit("g", "t", 0, 0) // creates the coordinator
		offsets, c := []GroupOffset{{Topic: "other"}, {Topic: "other", Partition: 1}, {Topic: "other", Partition: 2}, {Topic: "t", Offset: 3}}, s.cluster()
		queue := Group{Name: "queue", Offsets: offsets, Share: true}
		ok(t, c.Retry(t.Context(), nil, func() error { return c.SetOffsets(t.Context(), queue, "") }))
		s.Stop(3)
		// Another broker may look for the lag in any version of the request.
		withLag := transfer.NewCluster(poolFunc(func(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
			if r, ok := req.(client.UpTo); ok && r.Key() == kmsg.DescribeShareGroupOffsets.Int16() {
				req = r.Request
			}
			return s.pool.Request(ctx, address, req)
		}), c.Seeds)
		for _, c := range []*Cluster{c, withLag} {
			b, err := Create(t.Context(), c, Store{newMemory()}, CreateOptions{Topics: []string{"t"}})
			ok(t, err)
			same(t, "the share group", b.Groups[1:], []Group{{Name: "queue", Offsets: offsets[3:], Share: true}})
		}
	})
}

func TestRestoreFitsTheRequestLimit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 1), Store{newMemory()}
		s.createTopic("t", 300)
		for i := range 40 {
			produce(t, s.client, "t", int32(i%3), "k="+strings.Repeat("v", 5000))
		}
		_, err := Create(t.Context(), s.cluster(), store, CreateOptions{})
		ok(t, err)
		target := newSite(t, 1, quiretest.With("socket.request.max.bytes", "20000"))
		target.restore(store, RestoreOptions{})
		same(t, "the topic", target.read("t"), s.read("t"))

		produce(t, s.client, "t", 0, "k="+strings.Repeat("v", 30000))
		s.backUp(store)
		_, err = restore(t.Context(), target.cluster(), store, RestoreOptions{Topics: map[string]string{"t": "u"}})
		fails(t, err, "socket.request.max.bytes=20000")
	})
}

// Release 0.3.0 joined a value of one backup with a tombstone that had got its delete horizon before the next.
func TestRestoredTombstoneOutlivesItsValue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		now, b := time.Now().UnixMilli(), record.NewBuilder()
		b.Add(record.Record{Timestamp: now - 5, Key: []byte("k"), Value: []byte("v")})
		pack, err := b.Batch(nil)
		ok(t, err)
		b.BaseOffset, b.Attributes, b.DeleteHorizon, b.Codec = 1, record.AttrDeleteHorizon, now-1, record.Gzip
		b.Add(record.Record{Timestamp: now - 3, Key: []byte("k")})
		pack, err = b.Batch(pack)
		ok(t, err)
		m := sampleManifest(pack, 1)
		m.Topics[0].Partitions[0].Start = 0
		m.Topics[0].Configs = map[string]string{"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"}
		s := newSite(t, 1)
		s.restore(Store{storeOf(t, m, pack)}, RestoreOptions{})
		s.compactUntilGone("k=v")
		same(t, "the first record", s.read("t")[0].Records[0], fmt.Sprintf("1 %d k=", now-3))
	})
}
