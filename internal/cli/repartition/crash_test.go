package repartition

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

var changes = []kmsg.Key{kmsg.CreateTopics, kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.Produce, kmsg.EndTxn, kmsg.OffsetCommit, kmsg.IncrementalAlterConfigs}

// A fuse lets a number of requests that change the cluster through. The job gets no answer to the last, and sends nothing more.
type fuse struct {
	left atomic.Int64
	blow func()
}

type fusedConn struct {
	net.Conn
	*fuse
}

func (c fusedConn) Write(request []byte) (int, error) {
	left := c.left.Load()
	if key := kmsg.Key(binary.BigEndian.Uint16(request[4:])); slices.Contains(changes, key) {
		if left = c.left.Add(-1); left == 0 {
			_, err := c.Conn.Write(request)
			if err == nil && key == kmsg.InitProducerID { // served late, it would fence the next run
				_, err = c.Conn.Read(make([]byte, 1))
			}
			c.blow()
			return 0, errors.Join(err, net.ErrClosed)
		}
	}
	if left <= 0 {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(request)
}

// runUntil runs a job with small transactions and buffers, and crashes it at a step.
func (w *world) runUntil(step int, o options, out io.Writer) (crashed bool) {
	ctx, cancel := context.WithCancel(w.t.Context())
	defer cancel()
	f := &fuse{blow: cancel}
	f.left.Store(int64(step))
	j := w.newJob(o, out, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return fusedConn{conn, f}, nil
	}))
	defer j.close()
	j.writes, j.recordsPerTransaction, j.readBytes = ctx, 25, []int{1, 8000, readBytes}[w.rng.IntN(3)]
	if err := j.do(ctx); ctx.Err() == nil {
		must.Succeed(w.t, err)
	}
	return ctx.Err() != nil
}

func TestCrashAtEveryStep(t *testing.T) {
	golden.LeaveToCI(t)
	servers := startCluster(t, 1).Addrs()
	for seed := range uint64(golden.Scale(1, 3)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			step := 1
			for crashed := true; crashed && !t.Failed(); step++ {
				t.Run(fmt.Sprint(step), func(t *testing.T) {
					w := newWorld(t, servers, seed<<32+uint64(step), 3+int(seed), "min.compaction.lag.ms=5")
					w.hash = partitioner.All[step%len(partitioner.All)]
					w.produce(w.random(30)...)
					w.open(w.random(10))(kgo.TryAbort)
					w.open(w.random(20))(kgo.TryCommit)
					w.addGroup("done", func(int32) float64 { return 1 })
					w.addGroup("behind", func(int32) float64 { return w.rng.Float64() })
					w.addGroup("partial", func(p int32) float64 { return 0.5 - float64(p%2) })
					o, out := options{Partitions: 2 + w.rng.IntN(5), Finish: true}, &strings.Builder{}
					crashed = w.runUntil(step, o, out)
					if !strings.Contains(out.String(), "READS AGAIN") { // the producers go on, and the next run crashes too
						w.produce(w.random(5)...)
						w.runUntil(1+w.rng.IntN(20), o, out)
					}
					w.runUntil(1<<30, o, out)
					w.check(o.Partitions, out.String())
					j := w.newJob(o, out)
					defer j.close()
					if _, own, err := j.configs(t.Context(), w.target); err != nil || !maps.Equal(own, map[string]string{"retention.ms": "-1", "min.compaction.lag.ms": "5"}) {
						t.Fatal(own, err)
					}
				})
			}
			if step < 25 && !t.Failed() {
				t.Errorf("a whole run had only %d steps", step)
			}
		})
	}
}

// A commit returns before its marker is written, so the next run can find the target before it can read the entry that records it.
func TestTargetIsAheadOfTheProgressTopic(t *testing.T) {
	w, ctx := newWorld(t, startCluster(t, 1).Addrs(), 1, 3), t.Context()
	w.produce(w.random(10)...)
	j := w.newJob(options{Partitions: 4}, io.Discard)
	defer j.close()
	must.Succeed(t, j.inspect(ctx))
	j.progressTopic = must.Get(j.create(ctx, progressPrefix+j.Target, progressPartitions, 1, j.progressConfigs()))
	must.Succeed(t, j.takeOver(ctx, kgo.NoCompression()))
	must.Succeed(t, j.producer.BeginTransaction())
	j.produce(ctx, &kgo.Record{Topic: j.progressTopic.name, Partition: statePartition})
	must.Succeed(t, j.flush(ctx))
	must.Get(j.create(ctx, j.Target, 4, 1, j.heldConfigs()))
	w.check(4, w.run("-p 4 --finish --yes", 0, "Copied 10 records"))
}

type hookedConn struct {
	net.Conn
	before func(kmsg.Key)
}

func (c hookedConn) Write(request []byte) (int, error) {
	c.before(kmsg.Key(binary.BigEndian.Uint16(request[4:])))
	return c.Conn.Write(request)
}

// The same at the finish: the target has its final configs, and the entry that says so cannot be read yet.
func TestReleaseIsAheadOfTheProgressTopic(t *testing.T) {
	w, ctx := newWorld(t, startCluster(t, 1).Addrs(), 1, 3), t.Context()
	w.produce(w.random(10)...)
	first := w.newJob(options{Partitions: 4}, io.Discard)
	defer first.close()
	must.Succeed(t, first.do(ctx), first.producer.BeginTransaction())
	entry := must.Get(json.Marshal(state{Format: progressFormat, Run: first.run, Finished: true, Configs: first.finalConfigs()}))
	first.produce(ctx, &kgo.Record{Topic: first.progressTopic.name, Partition: statePartition, Value: entry})
	must.Succeed(t, first.flush(ctx), first.release(ctx, first.finalConfigs(), false))

	// To a reader, an open transaction looks like one whose marker is late.
	writeMarker := sync.OnceFunc(func() {
		if err := first.producer.EndTransaction(ctx, kgo.TryCommit); err != nil {
			t.Error(err)
		}
	})
	var out strings.Builder
	next := w.newJob(options{Finish: true}, &out, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return hookedConn{conn, func(key kmsg.Key) {
			if key == kmsg.InitProducerID {
				writeMarker()
			}
		}}, err
	}))
	defer next.close()
	must.Succeed(t, next.do(ctx))
	w.check(4, out.String())
}

func TestSourceUsesOffsetsAgain(t *testing.T) {
	guardtest.Expect(t, guard.UncleanElection, guard.SetAside, guard.LossReport)
	guardtest.Expect(t, guard.HangingTransaction) // node 2 can stop before it has the marker of the first copy
	guardtest.Expect(t, guardtest.Reassignment...)
	c := startCluster(t, 3)
	w, ctx := newWorld(t, c.Addrs(), 1, 1, "min.insync.replicas=1", "unclean.leader.election.enable=true"), t.Context()
	await := func(what string, holds func(kadm.PartitionDetail) bool) {
		must.Eventually(t, what, func() bool {
			topics, err := w.admin.ListTopics(ctx, w.source)
			return err == nil && holds(topics[w.source].Partitions[0])
		})
	}
	must.Get(w.admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{w.source: {0: {2, 3}}}))
	await("two replicas", func(p kadm.PartitionDetail) bool { return len(p.Replicas) == 2 && len(p.ISR) == 2 })
	w.produce(w.random(10)...)
	w.run("-p 2 --partitioner murmur2", 0, "Copied 10 records")
	c.Stop(2)
	w.produce(w.random(10)...)
	w.run("", 0, "Copied 10 records")
	c.Stop(3)
	c.Restart(2)
	await("the unclean election", func(p kadm.PartitionDetail) bool { return p.Leader == 2 })
	c.Restart(3)
	w.produce(w.random(15)...)
	w.run("--finish --yes", 1, "has lost records that were copied")
}

func TestLeadersFail(t *testing.T) {
	c := startCluster(t, 3)
	w := newWorld(t, c.Addrs(), 1, 3)
	w.produce(w.random(300)...)
	w.addGroup("behind", func(int32) float64 { return 0.5 })
	var out strings.Builder
	j := w.newJob(options{Partitions: 5, Finish: true}, &out)
	defer j.close()
	j.recordsPerTransaction, j.readBytes = 100, 10000
	j.progress = func(copied, _ int64) {
		if copied == 100 {
			c.Kill(2)
		}
	}
	must.Succeed(t, j.do(t.Context()))
	w.check(5, out.String())
}

func TestSecondRunFencesTheFirst(t *testing.T) {
	w := newWorld(t, startCluster(t, 1).Addrs(), 1, 3)
	w.produce(w.random(100)...)
	j := w.newJob(options{Partitions: 5, Finish: true}, io.Discard)
	defer j.close()
	j.recordsPerTransaction = 30
	j.progress = func(int64, int64) { w.run("", 0, "Copied 70 records") }
	if err := j.do(t.Context()); !errors.Is(err, errFenced) {
		t.Fatal(err)
	}

	var out strings.Builder
	follower, copied, ended := w.newJob(options{Follow: true}, &out), make(chan int64, 100), make(chan error)
	defer follower.close()
	follower.progress = func(n, _ int64) { copied <- n }
	go func() { ended <- follower.do(t.Context()) }()
	for range 2 {
		w.produce(w.random(1)...)
		select {
		case <-copied:
		case err := <-ended:
			t.Fatal(err)
		}
	}
	w.run("--partitions 4", 1, "began with --partitions 5")
	w.check(5, w.run("--finish --yes", 0, "has all 102 records"))
	if err := <-ended; err != nil || !strings.Contains(out.String(), "taken over") {
		t.Fatal(err, &out)
	}
}

func TestARunThatOnlyReadsWaitsForTheLastMarker(t *testing.T) {
	servers := startCluster(t, 1).Addrs()
	for name, c := range map[string]struct{ first, next options }{
		"a dry run":              {options{Partitions: 4}, options{DryRun: true}},
		"a run after the finish": {options{Partitions: 4, Finish: true}, options{}},
	} {
		t.Run(name, func(t *testing.T) {
			w, ctx := newWorld(t, servers, 1, 3), t.Context()
			first := w.newJob(c.first, io.Discard)
			defer first.close()
			must.Succeed(t, first.do(ctx), first.producer.BeginTransaction())
			entry := must.Get(json.Marshal(state{Format: progressFormat, Run: first.run, counts: counts{Copied: 7}}))
			first.produce(ctx, &kgo.Record{Topic: first.progressTopic.name, Partition: statePartition, Value: entry})
			must.Succeed(t, first.flush(ctx))

			// The marker comes after the next run has read the state, and has asked for the topic's end and its last stable offset.
			var asked atomic.Int32
			writeMarker := func(key kmsg.Key) {
				if key != kmsg.ListOffsets || asked.Add(1) != 4 {
					return
				}
				if err := errors.Join(first.producer.EndTransaction(ctx, kgo.TryCommit), first.awaitMarkers(ctx)); err != nil {
					t.Error(err)
				}
			}
			next := w.newJob(c.next, io.Discard, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, address)
				return hookedConn{conn, writeMarker}, err
			}))
			defer next.close()
			must.Succeed(t, next.inspect(ctx))
			if next.state.Copied != 7 {
				t.Error("the run has not read the last entry")
			}
		})
	}
}
