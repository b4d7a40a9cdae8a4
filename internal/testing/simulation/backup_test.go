package simulation

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/internal/wire/peer"
)

// backups runs the commands of quire backup on a store in memory.
type backups struct {
	*cluster
	store   backup.Store
	configs map[string]string // of restored topics; by default nothing removes their records
	// latency delays each private request.
	latency time.Duration
}

func (c *cluster) newBackups() backups {
	files := vfs.NewMem()
	c.must(files.MkdirAll("/backups", 0o755))
	store, err := objectstore.Open("file:///backups", files)
	c.must(err)
	configs := map[string]string{"cleanup.policy": "delete", "remote.storage.enable": "false"}
	return backups{cluster: c, store: backup.Store{Lister: store.(objectstore.Lister)}, configs: configs}
}

// A slowReader is a connection that asks late for offsets, so that clients get on between the reads that make a backup's point.
type slowReader struct {
	net.Conn
	latency time.Duration
}

func (c slowReader) Write(request []byte) (int, error) {
	if key := kmsg.Key(binary.BigEndian.Uint16(request[4:])); key == kmsg.ListOffsets || key == kmsg.OffsetFetch {
		time.Sleep(rand.N(250 * time.Millisecond))
	} else if key.Int16() == private.BackupKey {
		time.Sleep(c.latency)
	}
	return c.Conn.Write(request)
}

func (b backups) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := b.dialer.Dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return slowReader{conn, b.latency}, nil
}

// command gives each run connections of its own.
func (b backups) command(run func(*backup.Cluster) error) error {
	pool := peer.NewPool(&peer.Dialer{Dial: b.dial, Silence: 2 * requestTimeout})
	defer pool.Close()
	c := transfer.NewCluster(pool, nil)
	c.Patience = 20 * time.Second
	for broker := range b.image().Brokers() {
		c.Seeds = append(c.Seeds, peer.Address(broker.Endpoints[0].Host, broker.Endpoints[0].Port))
	}
	if len(c.Seeds) == 0 {
		return kerr.BrokerNotAvailable
	}
	return run(c)
}

func (b backups) create(ctx context.Context, topics ...string) (m *backup.Manifest, err error) {
	err = b.command(func(c *backup.Cluster) error {
		created, err := backup.Create(ctx, c, b.store, backup.CreateOptions{Topics: topics})
		if err == nil {
			m = created.Manifest
		}
		return err
	})
	return m, err
}

// prune keeps the newest backups, whose packs may be those of any earlier one.
func (b backups) prune(ctx context.Context) error {
	const kept = 2
	all, err := b.store.Backups(ctx)
	if err != nil {
		return err
	}
	return errorOf(b.store.Prune(ctx, backup.Expired(all, kept, 0, time.Now())))
}

const restoredSuffix = ".restored"

// restore copies all topics of a backup beside the originals.
func (b backups) restore(ctx context.Context, m *backup.Manifest, keepClosed bool) error {
	return b.restoreTopics(ctx, m.Topics, backup.RestoreOptions{Backup: m.ID, NoGroups: true, KeepClosed: keepClosed})
}

func (b backups) restoreTopics(ctx context.Context, topics []*backup.Topic, o backup.RestoreOptions) error {
	o.Topics, o.Replicas, o.Configs, o.Expired = map[string]string{}, 3, b.configs, backup.DropExpired
	for _, t := range topics {
		o.Topics[t.Name] = t.Name + restoredSuffix
	}
	return b.command(func(c *backup.Cluster) error {
		p, err := backup.NewPlan(ctx, c, b.store, o)
		if err != nil {
			return err
		}
		return p.Run(ctx)
	})
}

// backUp makes and prunes incremental backups, and continues a restore from each. The restore is completed after the faults.
func (w *workload) backUp(shrinking string, a *application) func() {
	const group = "backup"
	b, names := w.newBackups(), slices.Clone(topics)
	if shrinking != "" {
		names = append(names, shrinking)
	}
	var good []*backup.Manifest // without the topics of the application
	var ofApplication []*backup.Manifest
	create := func(ctx context.Context) (*backup.Manifest, error) {
		m, err := b.create(ctx, slices.Concat(names, a.topicNames())...)
		if err != nil {
			return nil, err
		}
		good, ofApplication = append(good, withTopics(m, names)), append(ofApplication, withTopics(m, a.topicNames()))
		return good[len(good)-1], nil
	}
	for committed := false; w.pause(1500); {
		committed = committed || w.commit(w.leader(coordinator.OffsetsTopic), group, topics[0], 0) == nil
		m, err := create(w.ctx)
		if err == nil {
			if committed && m.Point == transfer.Paused &&
				!slices.ContainsFunc(m.Groups, func(g backup.Group) bool { return g.Name == group }) {
				w.t.Errorf("SAFETY: backup %s lacks a group", m.ID)
			}
			err = errors.Join(b.restore(w.ctx, m, true), b.prune(w.ctx))
		}
		w.log.Info("SIMULATION: backup and restore", "good", len(good), "error", err)
	}
	return func() {
		below := func(t *backup.Topic, log []stored) []stored {
			return slices.DeleteFunc(slices.Clone(log), func(s stored) bool { return s.offset >= t.Partitions[0].End })
		}
		for _, m := range good {
			commits := map[string]int{}
			for _, t := range m.Topics {
				for _, value := range committedValues(below(t, w.logs[t.Name])) {
					commits[value]++
				}
			}
			for value, n := range commits {
				if n != len(topics) && m.Point != transfer.Live {
					w.violation("backup %s has the commit of %s in %d of %d topics", m.ID, value, n, len(topics))
				}
			}
		}
		if len(good) == 0 {
			w.must(errorOf(create(w.t.Context())))
		}
		a.checkBackups(b, ofApplication)
		w.t.Logf("%d backups", len(good))
		m := good[len(good)-1]
		if err := b.restore(w.t.Context(), m, false); err != nil {
			w.t.Fatalf("LIVENESS: the restore cannot be completed: %v", err)
		}
		for _, t := range m.Topics {
			log := w.converged(t.Name + restoredSuffix)
			got, end := below(t, log), t.Partitions[0].End
			if slices.ContainsFunc(log[len(got):], func(s stored) bool { return s.value != "ABORT" }) {
				w.violation("%s was restored beyond offset %d: %v", t.Name, end, log)
			}
			if t.Name == shrinking {
				w.checkRestoredWithGaps(shrinking, got, end)
			} else if want := below(t, w.logs[t.Name]); !slices.EqualFunc(got, want, func(a, b stored) bool {
				a.epoch, a.producer = b.epoch, a.producer%(1<<48)
				return a == b
			}) {
				w.violation("%s was restored as\n%v\nfrom\n%v", t.Name, got, want)
			}
		}
	}
}

// withTopics returns a copy of a manifest that has only some of its topics.
func withTopics(m *backup.Manifest, names []string) *backup.Manifest {
	part := *m
	part.Topics = slices.DeleteFunc(slices.Clone(m.Topics), func(t *backup.Topic) bool { return !slices.Contains(names, t.Name) })
	return &part
}

// checkRestoredWithGaps allows a gap only for a record that a later one below end replaces.
func (w *workload) checkRestoredWithGaps(topic string, log []stored, end int64) {
	t := &shrinkingTopic{workload: w, name: topic}
	t.acknowledged.Store(end - 1)
	for offset := range end {
		if len(log) > 0 && log[0].offset == offset && log[0].key+"="+log[0].value == textAt(offset) {
			log = log[1:]
		} else if !t.mayLack(offset) {
			w.violation("%s was restored without offset %d of %d: %v", topic, offset, end, log)
		}
	}
}

// The metadata still names a coordinator that answers NOT_COORDINATOR, if nobody can replace it.
func TestBackupNeedsEveryCoordinator(t *testing.T) {
	for _, topic := range []string{coordinator.OffsetsTopic, coordinator.TransactionsTopic} {
		t.Run(topic, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.createCoordinators()
				c.put("x")
				c.await("the offset is committed", func() bool { return c.commit(c.leader(coordinator.OffsetsTopic), "g", "t", 1) == nil })
				c.lead(B, topic)
				for other := range c.image().Topics() { // B's silence makes no other leader doubt
					if other.Name != topic {
						c.must(c.reassign(other.Name, A, C))
						c.await("it has left B", func() bool { return len(c.partition(other.Name).Replicas) == 2 && c.healthy() })
					}
				}
				thaw := c.net.freeze(1)
				release := c.net.isolate(B)
				c.await("the coordinator doubts that it leads", func() bool { return c.replica(B, topic).MayBeReplaced() })
				b := c.newBackups()
				if m, err := b.create(c.t.Context(), "t"); err == nil {
					c.t.Fatalf("SAFETY: a backup is good without the coordinator, with the groups %v", m.Groups)
				}
				release()
				thaw()
				c.heal()
				m, err := b.create(c.t.Context(), "t")
				if c.must(err); len(m.Groups) != 1 {
					c.t.Fatalf("SAFETY: the backup has the groups %v", m.Groups)
				}
			}, "replica.lag.time.max.ms=300000")
		})
	}
}

// lead makes a broker the leader of a topic on A, B and C.
func (c *cluster) lead(id int32, topic string) {
	c.t.Helper()
	c.must(c.reassign(topic, append([]int32{id}, slices.DeleteFunc([]int32{A, B, C}, func(other int32) bool { return other == id })...)...))
	c.await("the preferred replica leads", func() bool {
		_, err := (&kmsg.ElectLeadersRequest{TimeoutMillis: 1000, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: []int32{0}}}}).RequestWith(c.t.Context(), c.anyBroker())
		return err == nil && c.leader(topic) == id && c.healthy()
	})
}

// backupRequest sends one of the requests of a backup or a restore, and returns its first error.
func (c *cluster) backupRequest(broker int32, r private.BackupRequest) error {
	req, err := r.Encode()
	c.must(err)
	got, err := route{c, broker}.Request(c.t.Context(), req)
	if err != nil {
		return err
	}
	var resp private.BackupResponse
	c.must(json.Unmarshal(got.(*private.Message).Body, &resp))
	return failure(resp.Code, &resp.Message)
}

func TestPauseEndsIfTheCoordinatorsLogIsStuck(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.createCoordinators()
		c.lead(A, coordinator.TransactionsTopic)
		c.await("the coordinator has loaded", func() bool { _, err := c.initProducer(A, new("first")); return err == nil })
		defer c.starve(A, B)()
		if _, err := c.initProducer(A, new("second")); err == nil {
			c.t.Fatal("the log is not stuck")
		}
		began := time.Now()
		c.expectError(c.backupRequest(A, private.BackupRequest{Op: private.BackupPause, Pause: "p"}), kerr.RequestTimedOut)
		if took := time.Since(began); took > 2*time.Second {
			c.t.Fatalf("LIVENESS: commits were paused for %v", took)
		}
	}, "replica.lag.time.max.ms=300000")
}

// A former leader truncates to the first batch of the next epoch, which may begin a segment after a gap. If it then leads again, no
// follower can reach its end until the next batch is restored.
func TestRestoreContinuesFromInsideAGap(t *testing.T) {
	scenario(t, func(c *cluster) {
		b, restored := c.newBackups(), "t"+restoredSuffix
		m, err := b.create(c.t.Context(), "t")
		c.must(err)
		c.must(b.restore(c.t.Context(), m, true))
		c.lead(A, restored)
		c.put("0", "1", "2", "3")
		_, err = c.replica(A, "t").DeleteRecords(c.t.Context(), 2)
		c.must(err)
		m, err = b.create(c.t.Context(), "t")
		c.must(err)

		release := c.starve(A, B, C)
		leader := c.replica(A, restored)
		c.must(errorOf(leader.Restore(replica.RestoreWrite{Batches: record.AppendGap(nil, 0)})))
		batch := record.Batch(record.AppendGap(nil, time.Now().UnixMilli())) // so much later that segment.ms rolls the log
		batch.SetBaseOffset(2)
		c.must(errorOf(leader.Restore(replica.RestoreWrite{After: 1, Batches: batch})))
		c.must(errors.Join(leader.SyncRestored(), leader.Log().Truncate(2)))
		if end := leader.Log().EndOffset(); end != 2 {
			c.t.Fatalf("the log ends at %d, and not after a gap", end)
		}
		c.net.reset(A)
		release()
		c.must(b.restore(c.t.Context(), m, false))
		if log := c.converged(restored); len(log) != 2 || log[0].offset != 2 {
			c.t.Fatalf("SAFETY: the restored log is %v", log)
		}
	})
}

// Segments are uploaded while the topic is closed, by leaders whose epochs begin in the gaps that retention left at the source.
func TestRestoredTopicIsTieredAndMoved(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.remote.MkdirAll("/store", 0o755))
		b, restored := c.newBackups(), "t"+restoredSuffix
		b.configs = map[string]string{"remote.storage.enable": "true", "segment.ms": "1000", "local.retention.ms": "1000"}
		c.add(D, append(shrinkingSettings[tieredTopic], "broker.rack=r5")...)
		c.heal()
		var m *backup.Manifest
		for round, leader := range []int32{A, B, C} {
			for i := range 10 {
				c.put(fmt.Sprint(10*round + i))
			}
			_, err := c.replica(c.leader("t"), "t").DeleteRecords(c.t.Context(), record.Offset(min(10*round+5, 15)))
			c.must(err)
			m, err = b.create(c.t.Context(), "t")
			c.must(err)
			c.must(b.restore(c.t.Context(), m, true))
			time.Sleep(5 * time.Second)
			c.lead(leader, restored)
		}
		c.must(b.restore(c.t.Context(), m, false))
		c.await("all records are only remote", func() bool { return c.replica(C, restored).Log().LocalStartOffset() == 30 })
		for _, leader := range []int32{A, B, C, D} {
			if leader == D {
				c.must(c.reassign(restored, D))
				c.await("it has moved", func() bool { return c.leader(restored) == D })
			} else {
				c.lead(leader, restored)
			}
			for offset := int64(15); offset < 30; offset++ {
				c.await(fmt.Sprintf("broker %d serves offset %d", leader, offset), func() bool {
					r, err := c.fetch(leader, restored, offset, nil)
					if err != nil {
						return false
					}
					records, _, err := decode(r.RecordBatches)
					return err == nil && len(records) > 0 && records[0].offset == offset && records[0].value == fmt.Sprint(offset)
				})
			}
		}
	}, shrinkingSettings[tieredTopic]...)
}
