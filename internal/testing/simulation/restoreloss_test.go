package simulation

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/backup/lostrecords"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// restoreAll restores the stored losses of t, and all that the brokers have set aside of it. It returns the sum of their counts.
func (b backups) restoreAll(stored []metadata.StoredLoss, o backup.LossOptions) (counts lostrecords.Counts, err error) {
	err = b.command(func(c *backup.Cluster) error {
		inventory, err := backup.TakeInventory(b.t.Context(), c, time.Minute)
		if err != nil {
			return err
		}
		for _, loss := range inventory.Incidents(stored) {
			result, err := backup.RestoreLoss(b.t.Context(), c, inventory, loss, o)
			if err != nil {
				return err
			}
			for verdict, n := range result.Counts {
				counts[verdict] += n
			}
			if result.Refused > 0 {
				return result.Refusal
			}
		}
		return nil
	})
	return counts, err
}

// A lossHistory writes to t, which has replicas on A and B. C coordinates the transactions.
type lossHistory struct {
	*cluster
	producers []producer
	open      map[int][]string // the values of each producer's transaction
	committed []string
	values    int
}

func newLossHistory(c *cluster) *lossHistory {
	h := &lossHistory{cluster: c, open: map[int][]string{}}
	c.createCoordinators()
	c.lead(C, coordinator.TransactionsTopic)
	c.must(c.reassign("t", A, B))
	c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.insync.replicas", "1"))
	c.awaitISR(A, A, B)
	for i := range 2 {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = new(fmt.Sprint("app-", i)), 600_000
		c.await("a producer has its id", func() bool {
			resp, err := req.RequestWith(c.t.Context(), route{c, C})
			if err != nil || resp.ErrorCode != 0 {
				return false
			}
			h.producers = append(h.producers, producer{id: resp.ProducerID, transaction: req.TransactionalID, acks: -1})
			return true
		})
	}
	return h
}

func (h *lossHistory) nextValue() string {
	h.values++
	return fmt.Sprint(h.values, " ", string(seeds.Payload(h.random, 2000)))
}

func (h *lossHistory) writePlain() {
	value := h.nextValue()
	h.put("k=" + value)
	h.committed = append(h.committed, value)
}

func (h *lossHistory) write(i int) {
	value := h.nextValue()
	h.await("a transaction writes", func() bool { return errorOf(h.produce(h.leader("t"), "t", h.producers[i], "k="+value)) == nil })
	h.producers[i].sequence++
	h.open[i] = append(h.open[i], value)
}

func (h *lossHistory) end(i int) {
	if len(h.open[i]) == 0 {
		return
	}
	commit := h.random.IntN(3) > 0
	h.must(h.endTransaction(C, &h.producers[i], commit))
	if commit {
		h.committed = append(h.committed, h.open[i]...)
	}
	h.open[i], h.producers[i].sequence = nil, 0
}

func (h *lossHistory) work() {
	for range h.random.IntN(12) {
		switch i := h.random.IntN(len(h.producers)); h.random.IntN(5) {
		case 0:
			h.writePlain()
		case 1, 2:
			h.write(i)
		default:
			h.end(i)
		}
	}
}

// lose lets only the leader take what write produces, and then forces the election of the other replica.
func (h *lossHistory) lose(write func()) {
	leader := h.leader("t")
	other := A + B - leader
	h.stop(other)
	h.awaitISR(leader, leader)
	write()
	time.Sleep(time.Duration(h.random.IntN(7)) * time.Second) // a high watermark may be stored
	h.kill(leader)
	h.start(other)
	h.awaitLeaderless()
	h.electUnclean()
	h.awaitISR(other, other)
	h.heal()
}

// readCommitted returns the values that a consumer gets once no transaction is open.
func (h *lossHistory) readCommitted() (values []string) {
	all := h.converged("t")
	r := must.Get(h.fetch(h.leader("t"), "t", 0, func(req *kmsg.FetchRequest) { req.IsolationLevel = 1 }))
	for _, s := range withoutAborted(all, r.AbortedTransactions) {
		values = append(values, s.value)
	}
	return values
}

func TestRestoreHistories(t *testing.T) {
	const openAtElection, withoutTable = "a transaction is open at an election", "the restore has no table of losses"
	bounds := seeds.Bounds{openAtElection: seeds.AtLeast(0.3), withoutTable: seeds.AtLeast(0.1)}
	simulateSeeds(t, seeds.Plan{Default: 8, CI: 32, Long: 400, Failed: []uint64{369}}, bounds, func(c *cluster) {
		guardtest.Expect(c.t, guardtest.LostWrites...)
		c.beginScenario([]string{withFsync}[:c.random.IntN(2)]...)
		h := newLossHistory(c)
		for range 1 + c.random.IntN(2) {
			h.work()
			h.lose(func() { h.writePlain(); h.work() })
			if len(h.open[0])+len(h.open[1]) > 0 {
				c.note(openAtElection)
			}
			h.end(0) // its next record would be out of sequence
			h.end(1)
			time.Sleep(time.Second)
		}
		c.converged("t")
		stored := c.image().Losses()
		if c.random.IntN(2) == 0 {
			c.note(withoutTable)
			stored = nil
		}
		h.expectRestored(stored, backup.LossOptions{})
	})
}

// expectRestored restores every loss twice. A consumer must then get exactly what was acknowledged and committed.
func (h *lossHistory) expectRestored(stored []metadata.StoredLoss, o backup.LossOptions) {
	for range 2 {
		h.must(errorOf(h.newBackups().restoreAll(stored, o)))
		got, want := slices.Sorted(slices.Values(h.readCommitted())), slices.Sorted(slices.Values(h.committed))
		if !slices.Equal(got, want) {
			h.t.Fatalf("SAFETY: a consumer gets %.3q, want %.3q", got, want)
		}
	}
}

// writeAtVersion1 writes as a client whose transactions all have the same producer epoch.
func (h *lossHistory) writeAtVersion1(value string) {
	p := &h.producers[0]
	add := &kmsg.AddPartitionsToTxnRequest{TransactionalID: *p.transaction, ProducerID: p.id}
	add.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}}
	h.await("the transaction has the partition", func() bool {
		return h.askUpTo(C, add, 3).(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Attributes = p.id, 0, p.sequence, record.AttrTransactional
	b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)})
	req := &kmsg.ProduceRequest{Acks: -1, TransactionID: p.transaction, TimeoutMillis: 1000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: must.Get(b.Batch(nil))}}},
	}}
	h.must(kerr.ErrorForCode(h.askUpTo(h.leader("t"), req, 11).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode))
	p.sequence++
}

func (h *lossHistory) endAtVersion1(commit bool) {
	req := &kmsg.EndTxnRequest{TransactionalID: *h.producers[0].transaction, ProducerID: h.producers[0].id, Commit: commit}
	h.must(kerr.ErrorForCode(h.askUpTo(C, req, 4).(*kmsg.EndTxnResponse).ErrorCode))
}

func (h *lossHistory) askUpTo(broker int32, req kmsg.Request, version int16) kmsg.Response {
	return must.Get(route{h.cluster, broker}.Request(h.t.Context(), client.UpTo{Request: req, Version: version}))
}

// The new leader cannot tell the two transactions apart. Only the copy shows what has happened.
func TestALostAbortMarkerExposesARecordBeforeTransactionVersion2(t *testing.T) {
	scenario(t, func(c *cluster) {
		h := newLossHistory(c)
		h.writeAtVersion1("aborted")
		h.lose(func() { h.endAtVersion1(false); h.writeAtVersion1("committed") })
		h.endAtVersion1(true)
		c.converged("t")
		if counts := must.Get(c.newBackups().restoreAll(nil, backup.LossOptions{})); counts[lostrecords.LikelyCommitted] != 1 {
			t.Errorf("the records are counted as %v", counts)
		}
		c.must(errorOf(c.newBackups().restoreAll(nil, backup.LossOptions{Uncertain: lostrecords.Infer})))
		if got := h.readCommitted(); !slices.Equal(got, []string{"aborted", "committed"}) {
			t.Errorf("a consumer gets %q", got)
		}
	})
}

// The commit marker of the next transaction is still due, and goes to the new leader, where the aborted transaction is open.
// keeps coordinator I10
func TestALostAbortMarkerExposesNoRecord(t *testing.T) {
	guardtest.Expect(t, guardtest.LostWrites...)
	scenario(t, func(c *cluster) {
		h := newLossHistory(c)
		h.write(0)
		h.stop(B)
		h.awaitISR(A, A)
		h.must(h.endTransaction(C, &h.producers[0], false))
		h.open[0], h.producers[0].sequence = nil, 0
		h.write(0)
		release := c.net.hold(func(p packet) bool { return p.key == kmsg.WriteTxnMarkers })
		h.must(h.endTransaction(C, &h.producers[0], true))
		h.kill(A)
		release()
		h.start(B)
		h.awaitLeaderless()
		h.electUnclean()
		h.awaitISR(B, B)
		h.heal()
		if got := h.readCommitted(); len(got) > 0 {
			c.t.Fatalf("SAFETY: a consumer gets the aborted %.3q", got)
		}
	})
}

// startWithFailingCopies starts a broker whose first attempts to set records aside fail.
func (c *cluster) startWithFailingCopies(id int32, failure error) {
	var attempts atomic.Int32
	c.hosts[id].fs.FailEvery(failure, func(_, name string) bool { return path.Base(name) == "set-aside.json" && attempts.Add(1) <= 2 })
	c.start(id)
	c.await("the copy is tried again", func() bool { return attempts.Load() > 2 })
}

func TestAWriteThatADiskForgetsCanBeRestored(t *testing.T) {
	for name, tc := range map[string]struct {
		forget  func(segment []byte, pos int64) []byte
		losses  int
		failure error
	}{
		"all of it":  {func(b []byte, pos int64) []byte { return b[:pos] }, 0, syscall.EMFILE},
		"its end":    {func(b []byte, pos int64) []byte { return b[:pos+5000] }, 1, syscall.EIO},
		"one sector": {func(b []byte, _ int64) []byte { clear(b[4096:4608]); return b }, 1, syscall.EMFILE},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				value := strings.TrimRight(largeValue, "\x00")
				c.put("x")
				c.kill(C)
				c.awaitISR(A, A, B)
				size := c.replica(B, "t").Log().Size()
				c.put(value)
				c.kill(A, B)
				c.awaitLeaderless()
				c.damage(B, "t-0", ".log", func(b []byte) []byte { return tc.forget(b, size) })
				c.start(B, C)
				c.awaitISR(B, B, C)
				c.expectIncidents(0)
				c.startWithFailingCopies(A, tc.failure)
				c.expect("x")
				c.await("the loss is stored", func() bool { return len(c.image().Losses()) >= tc.losses })
				c.expectIncidents(tc.losses)
				c.must(errorOf(c.newBackups().restoreAll(c.image().Losses(), backup.LossOptions{})))
				c.expect("x", value)
			}, withFsync, withPreferredElections)
		})
	}
}

func TestASingleNodeSurvivesAPowerCutAndNoticesNoSnapshot(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.voters = 1
		c.add(1, "log.flush.interval.messages") // the default
		c.heal()
		c.must(c.create("t", []int32{1}))
		c.put("x")
		c.cutPower(1)
		snapshot := c.hosts[1].fs.Synced()
		c.expect("x")
		c.put("y")
		c.kill(1)
		c.hosts[1].fs = snapshot
		c.expect("x")
		c.expectIncidents(0)
	})
}

func TestARestoreNamesTheSettingThatRefusesOldRecords(t *testing.T) {
	const setting = "message.timestamp.before.max.ms"
	scenario(t, func(c *cluster) {
		h := newLossHistory(c)
		h.lose(h.writePlain)
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", setting, "1000"))
		time.Sleep(2 * time.Second)
		backups := c.newBackups()
		if _, err := backups.restoreAll(nil, backup.LossOptions{}); err == nil || !strings.Contains(err.Error(), setting) {
			t.Errorf("the restore ends with %v", err)
		}
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", setting, "86400000"))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "confluent.value.schema.validation", "true"))
		time.Sleep(2 * time.Second)
		if _, err := backups.restoreAll(nil, backup.LossOptions{}); err == nil || !strings.Contains(err.Error(), "schema validation off") {
			t.Errorf("with validation, the restore ends with %v", err)
		}
	})
}

// The answers together take longer than the command's deadline.
func TestAnInventoryHasMoreDirectoriesThanOneAnswer(t *testing.T) {
	scenario(t, func(c *cluster) {
		const count, timeout = 2*private.StraysPerPage + 1, 10 * time.Second
		topic := c.image().Topic("t")
		c.stop(A)
		for n := range count {
			dir, disk := fmt.Sprintf("data/t-0.%032x-stray", n), c.hosts[A].fs
			c.must(disk.MkdirAll(dir, 0o755))
			c.must(storage.WritePartitionMetadata(disk, dir+"/partition.metadata", topic.ID))
		}
		c.heal()
		b := c.newBackups()
		b.latency = timeout * 2 / 5
		ctx, stop := deadline.Start(c.t.Context(), timeout, context.DeadlineExceeded)
		defer stop()
		c.must(b.command(func(cluster *backup.Cluster) error {
			inventory, err := backup.TakeInventory(ctx, cluster, timeout/2)
			if err == nil && len(inventory.SetAside) != count {
				t.Errorf("%d of %d directories are listed: %v", len(inventory.SetAside), count, inventory.Unsearched)
			}
			return err
		}))
	})
}
