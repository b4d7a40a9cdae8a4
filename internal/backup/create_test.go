package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/internal/wire/peer"
	"github.com/quire-log/quire/quiretest"
)

// transact writes n to three partitions, and commits n+1 as the offset of a group, in one transaction.
func transact(ctx context.Context, c *kgo.Client, id string, n int, commit bool) error {
	if err := c.BeginTransaction(); err != nil {
		return err
	}
	for p := range int32(3) {
		if err := c.ProduceSync(ctx, &kgo.Record{Topic: "out", Partition: p, Key: []byte(id), Value: []byte(strconv.Itoa(n))}).FirstErr(); err != nil {
			return err
		}
	}
	producer, epoch, err := c.ProducerID(ctx)
	if err != nil {
		return err
	}
	topics, err := kadm.NewClient(c).ListTopics(ctx, "out")
	if err != nil {
		return err
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = id, id, producer, epoch
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "out", TopicID: topics["out"].ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: int64(n + 1), LeaderEpoch: -1}}}}
	resp, err := req.RequestWith(ctx, c)
	if err == nil {
		err = transfer.ResponseError(resp.Topics[0].Partitions[0].ErrorCode, nil, "committing")
	}
	return errors.Join(err, c.EndTransaction(ctx, kgo.TransactionEndTry(commit)))
}

// Requests are slow here, so that transactions end between any two of them unless they are paused.
func TestBackupIsOnePoint(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 3), Store{newMemory()}
		s.createTopic("out", 3)
		s.commit("first", "out", 0, 0)
		var writers sync.WaitGroup
		stop := make(chan struct{})
		for _, id := range []string{"a", "b"} {
			c := s.newClient(kgo.TransactionalID(id))
			ok(t, transact(t.Context(), c, id, 0, true))
			writers.Go(func() {
				for n, try := 1, 0; ; try++ {
					select {
					case <-stop:
						return
					case <-time.After(7 * time.Millisecond):
					}
					if err := transact(t.Context(), c, id, n, try%4 != 0); err != nil {
						t.Error(err)
						return
					} else if try%4 != 0 {
						n++
					}
				}
			})
		}
		slow := s.hooked(func(_ string, call func() error) error { time.Sleep(10 * time.Millisecond); return call() })
		var ids []string
		for range 4 {
			b, err := Create(t.Context(), slow, store, CreateOptions{})
			ok(t, err)
			same(t, "the point", b.Point, transfer.Paused)
			ids = append(ids, b.ID)
		}
		close(stop)
		writers.Wait()
		target := newSite(t, 1)
		for _, id := range ids {
			target.restore(store, RestoreOptions{Backup: id})
			for _, p := range target.read("out") {
				same(t, "the last stable offset", p.Stable, p.End)
				for _, group := range []string{"a", "b"} {
					n, _ := strconv.Atoi(strings.Fields(target.committed(group, "out")[0])[0])
					var want []string
					for i := range n {
						want = append(want, fmt.Sprintf("%s=%d", group, i))
					}
					same(t, "the output below the group's offset", slices.DeleteFunc(values(p), func(v string) bool { return v[:1] != group }), want)
				}
			}
			target.deleteTopic("out")
		}
	})
}

func TestPauseHoldsCommitsUntilItExpires(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSite(t, 3)
		s.createTopic("out", 3)
		c := s.newClient(kgo.TransactionalID("a"))
		s.commit("a", "out", 0, 0)
		ok(t, transact(t.Context(), c, "a", 0, true))
		for _, address := range s.Addrs() {
			_, err := s.cluster().AskPrivate(t.Context(), address, private.BackupRequest{Op: private.BackupPause, Pause: "p"})
			ok(t, err)
		}
		for _, p := range s.read("out") {
			same(t, "the output after the pause began", values(p), []string{"a=0"})
		}
		began := time.Now()
		ok(t, transact(t.Context(), c, "a", 1, false))
		same(t, "whether an abort waited", time.Since(began) >= time.Second, false)
		ok(t, transact(t.Context(), c, "a", 1, true))
		if waited := time.Since(began); waited < coordinator.PauseMax-time.Second || waited > coordinator.PauseMax+time.Second {
			t.Fatalf("a commit waited %v for a pause that nobody ended", waited)
		}
		time.Sleep(time.Second)
		_, err := s.cluster().AskPrivate(t.Context(), s.Addr(1), private.BackupRequest{Op: private.BackupResume, Pause: "p"})
		fails(t, err, "did not last")
	})
}

func TestExpiredPauseIsRepeated(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSite(t, 1)
		s.createTopic("t", 1)
		b, err := Create(t.Context(), s.hooked(before("ListGroups", 1, func() { time.Sleep(coordinator.PauseMax) })), Store{newMemory()}, small)
		ok(t, err)
		same(t, "whether the long pause counted", b.PauseMs >= 1000, false)
	})
}

func TestIncrementalCopiesOnlyWhatIsNew(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 1), Store{newMemory()}
		s.createTopic("t", 2)
		for i := range 100 {
			produce(t, s.client, "t", int32(i%2), "k="+strings.Repeat("v", 10_000))
		}
		first, err := Create(t.Context(), s.cluster(), store, CreateOptions{})
		ok(t, err)
		produce(t, s.client, "t", 0, "k="+strings.Repeat("v", 10_000))
		s.Restart(1) // a new leader epoch continues the log
		second := s.backUp(store)
		if second.Written*50 > first.Written {
			t.Fatalf("after 1%% of new data it wrote %d bytes, and at first %d", second.Written, first.Written)
		}
		same(t, "the copy", s.copyOf(store, "", "t"), s.read("t"))
	})
}

// Each change happens between two backups, and then before each of the first fetches of the second.
func TestSourceChanges(t *testing.T) {
	changes := map[string]func(*site){
		"recreated": func(s *site) { s.deleteTopic("t"); s.createTopic("t", 1); s.fill("t", 0, 30) },
		"shorter":   func(s *site) { s.deleteTopic("t"); s.createTopic("t", 1); s.fill("t", 0, 2) },
		"trimmed":   func(s *site) { s.trim("t", 0, 19) },
		"emptied":   func(s *site) { s.trim("t", 0, 20) },
		"restarted": func(s *site) { s.Restart(1); s.fill("t", 0, 2) },
	}
	for name, change := range changes {
		for _, old := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/without ids=", old), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					s := newSite(t, 1)
					for fetch := range 3 {
						store := Store{newMemory()}
						s.createTopic("t", 1)
						s.fill("t", 0, 10)
						backUp := func(c *Cluster) string {
							if old {
								c = likeOldKafka(c)
							}
							b, err := Create(t.Context(), c, store, small)
							ok(t, err)
							return b.ID
						}
						first, want := backUp(s.cluster()), s.read("t")
						if s.fill("t", 0, 10); fetch == 0 {
							change(s)
						}
						backUp(s.hooked(before("Fetch", fetch, func() { change(s) })))
						same(t, "the first backup", s.copyOf(store, first, "t"), want)
						same(t, "the second backup", s.copyOf(store, "", "t"), s.read("t"))
						s.deleteTopic("t")
					}
				})
			})
		}
	}
}

// likeOldKafka hides topic ids and Quire's own API, and takes one group in an OffsetFetch.
func likeOldKafka(c *Cluster) *Cluster {
	pool := c.Pool
	return transfer.NewCluster(poolFunc(func(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
		switch req.Key() {
		case private.BackupKey:
			return nil, errors.New("EOF")
		case kmsg.Metadata.Int16():
			req = client.UpTo{Request: req, Version: 9}
		case kmsg.OffsetFetch.Int16():
			req = client.UpTo{Request: req, Version: 7}
		}
		return pool.Request(ctx, address, req)
	}), c.Seeds)
}

func TestSourceThatCannotPause(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 1), Store{newMemory()}
		s.createTopic("t", 1)
		s.fill("t", 0, 3)
		s.commit("g", "t", 0, 1)
		s.commit("h", "t", 0, 99)
		b, err := Create(t.Context(), likeOldKafka(s.cluster()), store, small)
		ok(t, err)
		same(t, "the point", b.Point, transfer.Idle)
		same(t, "the groups", b.Groups, []Group{
			{Name: "g", Offsets: []GroupOffset{{Topic: "t", Offset: 1, Metadata: "note"}}},
			{Name: "h", Offsets: []GroupOffset{{Topic: "t", Offset: 3, Metadata: "note"}}},
		})
		b, err = Create(t.Context(), likeOldKafka(s.hooked(before("ListGroups", 2, func() { s.fill("t", 0, 1) }))), store, small)
		ok(t, err)
		same(t, "the point", b.Point, transfer.Live)
		fails(t, errors.New(strings.Join(b.Warnings, " ")), "in part")
		_, err = NewPlan(t.Context(), likeOldKafka(s.cluster()), store, RestoreOptions{})
		fails(t, err, "runs Apache Kafka or an older Quire")
	})
}

func TestTruncatedLogIsCopiedAgain(t *testing.T) {
	guardtest.Expect(t, guardtest.UncleanElection...)
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 3), Store{newMemory()}
		resp, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: 10000, Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: "t", NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}},
			Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("1")}, {Name: "unclean.leader.election.enable", Value: new("true")}},
		}}}).RequestWith(t.Context(), s.client)
		ok(t, errors.Join(err, transfer.ResponseError(resp.Topics[0].ErrorCode, nil, "creating")))
		produce(t, s.client, "t", 0, "k=both")
		s.Stop(2)
		produce(t, s.client, "t", 0, "k=lost", "k=lost")
		s.backUp(store)
		s.Kill(1)
		s.Restart(2)
		produce(t, s.newClient(), "t", 0, "k=new", "k=new", "k=new")
		s.backUp(store)
		same(t, "the copy", values(newSite(t, 1).copyOf(store, "", "t")...), []string{"k=both", "k=new", "k=new", "k=new"})
	})
}

func compactingSite(t *testing.T) *site {
	s := newSite(t, 1, quiretest.With("log.cleaner.backoff.ms", "1000"))
	s.createTopic("t", 1, "cleanup.policy=compact", "segment.ms=1000", "min.cleanable.dirty.ratio=0", "delete.retention.ms=60000")
	return s
}

// compactUntilGone writes to t until the cleaner has removed a record.
func (s *site) compactUntilGone(value string) {
	for i := 0; slices.Contains(values(s.read("t")...), value); i++ {
		if time.Sleep(10 * time.Second); i > 100 {
			s.t.Fatalf("%s is never compacted", value)
		}
		produce(s.t, s.client, "t", 0, fmt.Sprint("filler=", time.Now().Unix()))
	}
}

func TestCompactionDuringBackupLosesNoKey(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := compactingSite(t), Store{newMemory()}
		produce(t, s.client, "t", 0, "k=old", "other=1")
		_, err := Create(t.Context(), s.hooked(before("Fetch", 1, func() {
			produce(t, s.client, "t", 0, "k=new")
			s.compactUntilGone("k=old")
		})), store, small)
		ok(t, err)
		if got := values(s.copyOf(store, "", "t")...); !slices.Contains(got, "k=new") {
			t.Fatalf("the key is lost: %v", got)
		}
	})
}

func TestRemovedTombstoneAndMarkerAreNotMissed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := compactingSite(t), Store{newMemory()}
		produce(t, s.client, "t", 0, "k=deleted")
		c := s.newClient(kgo.TransactionalID("a"))
		ok(t, c.BeginTransaction())
		produce(t, c, "t", 0, "x=aborted")
		s.backUp(store)
		ok(t, c.EndTransaction(t.Context(), kgo.TryAbort))
		ok(t, c.BeginTransaction())
		produce(t, c, "t", 0, "y=committed")
		ok(t, c.EndTransaction(t.Context(), kgo.TryCommit))
		produce(t, s.client, "t", 0, "k")
		time.Sleep(time.Second) // until the commit marker makes the tombstone visible
		s.compactUntilGone("k=")
		s.backUp(store)
		got := slices.DeleteFunc(values(s.copyOf(store, "", "t")...), func(v string) bool { return strings.HasPrefix(v, "filler") })
		same(t, "the copy", got, []string{"y=committed"})
	})
}

func TestRefusals(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, m := newSite(t, 1), newMemory()
		s.createTopic("t", 1)
		s.fill("t", 0, 10)
		_, err := Create(t.Context(), s.cluster(), Store{m}, CreateOptions{Topics: []string{"typo"}})
		fails(t, err, `"typo" does not exist`)
		same(t, "the objects", len(m.objects), 0)
		s.backUp(Store{m})
		_, err = Create(t.Context(), newSite(t, 1).cluster(), Store{m}, small)
		fails(t, err, "prefix of its own")
		_, err = NewPlan(t.Context(), s.cluster(), Store{m}, RestoreOptions{})
		fails(t, err, "never overwrites")
		_, err = NewPlan(t.Context(), s.cluster(), Store{m}, RestoreOptions{Topics: map[string]string{"t": "__consumer_offsets"}})
		fails(t, err, "internal topic")
		_, err = NewPlan(t.Context(), s.cluster(), Store{m}, RestoreOptions{Topics: map[string]string{"t": "u"}, Configs: map[string]string{"retention.ms": "soon"}})
		fails(t, err, "retention.ms")
		v, err := s.cluster().View(t.Context())
		ok(t, err)
		restoreKey := "backup.state.restore." + kmeta.UUID(v.Topics["t"].TopicID).String()
		fails(t, s.cluster().SetState(t.Context(), map[string]*string{restoreKey: new("x")}), "cannot be added")
		resp, err := s.cluster().AskPrivate(t.Context(), s.Addr(1), private.BackupRequest{
			Op: private.BackupWrite, Writes: []private.RestoreWrite{{TopicID: v.Topics["t"].TopicID, Seal: true, Start: 99}},
		})
		ok(t, err)
		fails(t, errors.New(resp.Writes[0].Message), "open to clients")
		s.Stop(1)
		_, err = Create(t.Context(), s.cluster(), Store{m}, small)
		fails(t, err, "no progress for 1m0s")
	})
}

func TestThrottle(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 1), Store{newMemory()}
		s.createTopic("t", 1)
		for range 20 {
			produce(t, s.client, "t", 0, "k="+strings.Repeat("v", 50_000))
		}
		var done, total int64
		began, slow := time.Now(), Transfer{100_000, func(d, t int64) { done, total = d, t }}
		b, err := Create(t.Context(), s.cluster(), store, CreateOptions{Transfer: slow})
		ok(t, err)
		same(t, "the progress", []int64{done, total}, []int64{b.Bytes(), b.Bytes()})
		s.restore(store, RestoreOptions{Transfer: slow, Topics: map[string]string{"t": "u"}})
		if took := time.Since(began); took < 17*time.Second || took > 23*time.Second { // on the simulated clock
			t.Fatalf("2 MB at 100 kB/s took %v", took)
		}
	})
}

// One topic takes the commit marker, and the other cannot until a node is back.
func TestBackupWaitsForDecidedCommits(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 3), Store{newMemory()}
		s.createTopic("quick", 1)
		s.createTopic("stuck", 1, "min.insync.replicas=3")
		c := s.newClient(kgo.TransactionalID("a"))
		ok(t, c.BeginTransaction())
		produce(t, c, "quick", 0, "k=v")
		produce(t, c, "stuck", 0, "k=v")
		s.Stop(3)
		time.Sleep(5 * time.Second)
		ok(t, c.EndTransaction(t.Context(), kgo.TryCommit))
		_, err := Create(t.Context(), s.cluster(), store, small)
		fails(t, err, `transactional id "a" still lacks markers`)
		s.Restart(3)
		s.backUp(store)
		same(t, "both topics", values(slices.Concat(s.copyOf(store, "", "quick"), s.copyOf(store, "", "stuck"))...), []string{"k=v", "k=v"})
	})
}

func TestMetricFindingsAndAudit(t *testing.T) {
	audit := filepath.Join(t.TempDir(), "audit.log")
	s := &site{t: t, net: quiretest.NewNetwork()} // the audit log has a goroutine that a bubble would wait for
	s.Cluster = quiretest.StartCluster(t, 1, quiretest.OnNetwork(s.net), quiretest.WithTopic("t", 1), quiretest.With("audit.log.file", audit), quiretest.With("backup.max.age.ms", "3600000"))
	s.pool = peer.NewPool(&peer.Dialer{Dial: s.net.DialContext, Silence: time.Minute})
	defer s.pool.Close()
	shows := func(path, text string) bool {
		body, _, err := private.ReadAdminResponse(s.pool.Request(t.Context(), s.Addr(1), private.AdminRequest(path, nil)))
		ok(t, err)
		return strings.Contains(string(body), text)
	}
	store := Store{newMemory()}
	same(t, "the metric before a backup", shows("/metrics", "quire_backup_age_seconds"), false)
	s.backUp(store)
	same(t, "the metric and the finding", []bool{shows("/metrics", "\nquire_backup_age_seconds "), shows("/health", "last good backup")}, []bool{true, false})
	ok(t, s.cluster().SetState(t.Context(), map[string]*string{metadata.LastBackupKey: new("0")}))
	o := RestoreOptions{Topics: map[string]string{"t": "u"}, KeepClosed: true}
	s.restore(store, o)
	same(t, "the findings", []bool{shows("/health", "last good backup"), shows("/health", "restore is complete: u")}, []bool{true, true})
	o.KeepClosed = false
	s.restore(store, o)
	same(t, "the finding after the restore", shows("/health", "restore is complete"), false)
	events, err := os.ReadFile(audit)
	ok(t, err)
	for _, want := range []string{"pause commits for", "read the SCRAM credentials", "complete the restore of topic u"} {
		same(t, want, strings.Contains(string(events), want), true)
	}
}

func TestRemoteSegmentsAreCopied(t *testing.T) {
	dir, remote := t.TempDir(), t.TempDir()
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 1, quiretest.OnDisk(dir), quiretest.With("remote.log.storage.system.enable", "true"), quiretest.With("remote.log.storage.url", "file://"+remote),
			quiretest.With("rlmm.config.remote.log.metadata.topic.num.partitions", "1"), quiretest.With("log.retention.check.interval.ms", "10000")), Store{newMemory()}
		s.createTopic("t", 1, "remote.storage.enable=true", "segment.ms=1000", "local.retention.bytes=1")
		for i := 0; ; i++ {
			s.fill("t", 0, 3)
			if _, err := os.Stat(dir + "/1/t-0/00000000000000000000.log"); os.IsNotExist(err) && i > 0 {
				break
			} else if time.Sleep(30 * time.Second); i > 20 {
				t.Fatal("the first segment stays local")
			}
		}
		b, want := s.backUp(store), s.read("t")
		same(t, "the topics and the start", []any{len(b.Topics), want[0].Start}, []any{1, int64(0)})
		same(t, "the copy", s.copyOf(store, "", "t"), want)
	})
}

func TestFullStoreLeavesEarlierBackupsGood(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, m := twoGenerations(t)
		s.fill("t", 0, 30)
		want := checkGood(t, Store{m})
		_, err := Create(t.Context(), s.cluster(), hooked(Store{m}, func(what string, call func() error) error {
			if strings.HasPrefix(what, "put data/") && strings.HasSuffix(what, "/3") {
				return syscall.ENOSPC
			}
			return call()
		}), small)
		fails(t, err, syscall.ENOSPC.Error())
		same(t, "the good backups", checkGood(t, Store{m}), want)
		same(t, "the warnings of the next", s.backUp(Store{m}).Warnings, []string(nil))
		same(t, "its records", s.copyOf(Store{m}, "", "t"), s.read("t"))
	})
}

// A deposed leader that has not heard of its successor still answers, with a high watermark from before the last commit.
func TestDeposedLeaderDoesNotSetThePoint(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 3), Store{newMemory()}
		s.createTopic("out", 3)
		s.Restart(1)
		s.commit("a", "out", 0, 0)
		ok(t, transact(t.Context(), s.newClient(kgo.TransactionalID("a")), "a", 0, true))
		v, err := s.cluster().View(t.Context())
		ok(t, err)
		partitions := v.Topics["out"].Partitions
		deposed := partitions[slices.IndexFunc(partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.LeaderEpoch > 0 })]
		c, stale := s.cluster(), true
		c.Pool = poolFunc(func(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
			list, lists := req.(*kmsg.ListOffsetsRequest)
			old := false
			for i := 0; lists && i < len(list.Topics[0].Partitions); i++ {
				if p := &list.Topics[0].Partitions[i]; p.Partition == deposed.Partition && p.CurrentLeaderEpoch < deposed.LeaderEpoch {
					p.CurrentLeaderEpoch, old = deposed.LeaderEpoch, true
					stale = p.Timestamp != -1 // the latest offset
				}
			}
			resp, err := s.pool.Request(ctx, address, req)
			switch r := resp.(type) {
			case *kmsg.MetadataResponse:
				if at := slices.IndexFunc(r.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == "out" }); at >= 0 && stale {
					r.Topics[at].Partitions[deposed.Partition].LeaderEpoch--
				}
			case *kmsg.ListOffsetsResponse:
				for i, p := range r.Topics[0].Partitions {
					if old && p.Partition == deposed.Partition {
						r.Topics[0].Partitions[i].Offset = 0
					}
				}
			}
			return resp, err
		})
		_, err = Create(t.Context(), withoutRevisions(c), store, small) // the deposed leader would have to give one
		ok(t, err)
		same(t, "the transaction's records", values(s.copyOf(store, "", "out")...), []string{"a=0", "a=0", "a=0"})
	})
}

// hungFiles blocks the opening of files, like a network file system whose server is gone.
type hungFiles struct {
	vfs.FS
	part    string
	release chan struct{}
}

func (f hungFiles) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if strings.Contains(name, f.part) {
		<-f.release
	}
	return f.FS.OpenFile(name, flag, perm)
}

func TestHungStoreEndsEachCommand(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, files := newSite(t, 1), vfs.NewMem()
		ok(t, files.MkdirAll("/store", 0o755))
		open := func(files vfs.FS) Store {
			store, err := objectstore.Open("file:///store", files)
			ok(t, err)
			return Store{store.(objectstore.Lister)}
		}
		s.createTopic("t", 1)
		s.fill("t", 0, 10)
		store, o := open(files), RestoreOptions{Topics: map[string]string{"t": "u"}}
		first := s.backUp(store)
		s.fill("t", 0, 30)
		for _, part := range []string{startedName, "/data/", manifestName, doneName} {
			release, began := make(chan struct{}), time.Now()
			hung := open(hungFiles{files, part, release})
			_, err := Create(t.Context(), s.cluster(), hung, small)
			fails(t, err, "made no progress")
			if part == "/data/" {
				_, err = restore(t.Context(), s.cluster(), hung, o)
				fails(t, err, "made no progress")
				_, err = hung.Verify(t.Context(), first.Manifest, Transfer{})
				fails(t, err, "made no progress")
			}
			same(t, "whether the commands took more than 20 s each", time.Since(began) > 65*time.Second, false)
			same(t, "the good backups", checkGood(t, store), []string{first.ID})
			close(release) // the abandoned calls go on
			synctest.Wait()
		}
		checkGood(t, store)
		s.backUp(store)
		s.restore(store, o)
		same(t, "the topic", s.read("u"), s.read("t"))
	})
}
