package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica/lossreport"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// A stopTrial is a node that has stopped cleanly with one record in each partition of "t", and is started again and again.
type stopTrial struct {
	site
	options Options
	disk    *vfs.Mem
}

const trialPartitions = 3

var trialRoles = map[string][]string{
	"single node": nil,
	"broker":      {"process.roles", "broker", "listeners", "PLAINTEXT://127.0.0.1:9002"},
	"controller":  {"process.roles", "controller", "listeners", "CONTROLLER://127.0.0.1:9102", "node.id", "2"},
}

func newStopTrial(s site, role string) *stopTrial {
	r, host := &stopTrial{site: s, disk: vfs.NewMem()}, 1
	if trialRoles[role] != nil {
		s.start(1)
		host = 2
	}
	r.options = s.options(host, r.disk, slices.Concat(trialRoles[role], []string{"server.max.startup.time.ms", "30000"})...)
	n := r.restart()
	if n.cfg.isBroker() {
		topic := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: -1, ReplicationFactor: -1}
		for p := range int32(trialPartitions) {
			own := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{n.id}}
			topic.ReplicaAssignment = append(topic.ReplicaAssignment, own)
		}
		must.Succeed(s, n.CreateMissingTopics(s.Context(), []kmsg.CreateTopicsRequestTopic{topic}))
		s.await(func() bool { return n.Image().Topic("t") != nil })
		for _, p := range n.Replicas().Partitions() {
			must.Succeed(s, storagetest.ErrOf(p.Append(pack(s.T, nil, "v"), 1, storage.AppendOptions{})))
		}
	}
	must.Succeed(s, n.Close(s.Context()))
	return r
}

func (r *stopTrial) restart() *Node {
	r.Helper()
	n, err := Start(guardtest.Context(r), r.options)
	must.Succeed(r, err)
	r.Cleanup(n.Abort)
	return n
}

func (r *stopTrial) markedClean() bool {
	_, err := r.disk.Stat("data/.kafka_cleanshutdown")
	return err == nil
}

// checkRestart needs the ports and the locks to be free, and the records to be there. It leaves a clean stop.
func (r *stopTrial) checkRestart(when string) {
	r.Helper()
	clean, n := r.markedClean(), r.restart()
	if n.cfg.isBroker() {
		for p := range int32(trialPartitions) {
			if end := n.Replicas().Partition("t", p).Log().EndOffset(); end != 1 {
				r.Errorf("%s: partition %d ends at %d", when, p, end)
			}
		}
		// Without the epoch of the last registration, the controller would take the stop for a crash.
		last := n.quorum.metadataLog.ImageAtOpen().Broker(n.id)
		if got := n.logs.PreviousBrokerEpoch(); clean && (got < 0 || (last != nil && got < last.Epoch)) {
			r.Errorf("%s: the clean stop has the epoch %d, and the registration is %+v", when, got, last)
		}
	}
	must.Succeed(r, n.Close(r.Context()))
}

var errFatal = errors.New("a fatal error")

var stopCauses = []struct {
	name  string
	raise func(cancel context.CancelCauseFunc, life *lifetime)
	want  error
	clean bool
}{
	{"signal", func(cancel context.CancelCauseFunc, _ *lifetime) { cancel(ErrStopRequested) }, context.Canceled, true},
	{"decommission", func(_ context.CancelCauseFunc, l *lifetime) { l.stop(decommission) }, ErrDecommissioned, true},
	{"replaced quorum", func(_ context.CancelCauseFunc, l *lifetime) { l.fail(quorum.ErrSuperseded) }, quorum.ErrSuperseded, true},
	{"fatal error", func(_ context.CancelCauseFunc, l *lifetime) { l.fail(errFatal) }, errFatal, false},
	{"cancelled start", func(cancel context.CancelCauseFunc, _ *lifetime) { cancel(nil) }, context.Canceled, false},
	{"slow start", func(context.CancelCauseFunc, *lifetime) { time.Sleep(31 * time.Second) }, errSlowStart, false},
}

// The bubble fails the test if a goroutine is left. keeps I2, I4, I6
func TestANodeStopsAtEveryStepForEveryCause(t *testing.T) {
	for role := range trialRoles {
		for _, cause := range stopCauses {
			t.Run(role+"/"+cause.name, func(t *testing.T) {
				onSite(t, func(s site) {
					guardtest.Expect(s, guardtest.Kill...)
					r := newStopTrial(s, role)
					for at := 1; ; at++ {
						var reached []string
						var raised time.Time
						ctx, cancel := context.WithCancelCause(s.Context())
						o := r.options
						o.Hooks.beforeStep = func(step string, life *lifetime) {
							if reached = append(reached, step); len(reached) == at {
								cause.raise(cancel, life)
								raised = time.Now()
							}
						}
						n, err := Start(guardtest.Watch(ctx, s), o)
						if cancel(nil); raised.IsZero() { // there is no further step
							must.Succeed(s, err)
							must.Succeed(s, n.Close(s.Context()))
							return
						}
						when, done := "before "+reached[at-1], reached[:at-1]
						if !errors.Is(err, cause.want) || len(reached) != at || time.Since(raised) > time.Second {
							s.Fatalf("%s: %v after %v, with the steps %v", when, err, time.Since(raised), reached)
						}
						unregisteredBroker := role != "controller" && !slices.Contains(done, "registration")
						want := cause.clean || unregisteredBroker || !slices.Contains(done, "directories")
						if r.markedClean() != want {
							s.Errorf("%s: the stop is marked as clean: %v", when, !want)
						}
						r.checkRestart(when)
					}
				})
			})
		}
	}
}

func TestTheFirstCauseDecidesHowAServingNodeStops(t *testing.T) {
	onSite(t, func(s site) {
		guardtest.Require(s, guard.SelfStop)
		r := newStopTrial(s, "single node")
		for name, c := range map[string]struct {
			cause stopCause
			want  error
			clean bool
		}{
			"Close":           {stopCause{mode: stopGracefully}, nil, true},
			"Abort":           {stopCause{mode: stopAbruptly}, nil, false},
			"decommission":    {decommission, nil, true},
			"replaced quorum": {causeOfFailure(quorum.ErrSuperseded), quorum.ErrSuperseded, true},
			"fatal error":     {causeOfFailure(errFatal), errFatal, false},
		} {
			n := r.restart()
			n.stop(c.cause)
			go n.Abort()
			if err := n.Close(s.Context()); !errors.Is(err, c.want) || r.markedClean() != c.clean {
				s.Errorf("%s: %v, marked as clean: %v", name, err, r.markedClean())
			}
			r.checkRestart(name)
		}
	})
}

// A hookedDisk calls opening before it opens a file.
type hookedDisk struct {
	vfs.FS
	opening func(name string)
}

func (d hookedDisk) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	d.opening(name)
	return d.FS.OpenFile(name, flag, perm)
}

// signalAt sends a signal to a start when it opens its nth file. It reports false if the start opens fewer.
func (r *stopTrial) signalAt(nth int64) (interrupted bool) {
	r.Helper()
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	var opened atomic.Int64
	o := r.options
	o.FS = hookedDisk{r.disk, func(string) {
		if opened.Add(1) == nth {
			cancel(ErrStopRequested)
		}
	}}
	n, err := Start(guardtest.Watch(ctx, r), o)
	if err == nil {
		must.Succeed(r, n.Close(r.Context()))
	} else if !errors.Is(err, context.Canceled) || errors.Is(err, ErrJournalKept) {
		r.Fatalf("at file %d: %v", nth, err)
	}
	return err != nil
}

func TestASignalInsideAStepKeepsACleanStopClean(t *testing.T) {
	onSite(t, func(s site) {
		r := newStopTrial(s, "single node")
		for nth := int64(1); r.signalAt(nth); nth++ {
			if !r.markedClean() {
				s.Errorf("at file %d: the stop is not marked as clean", nth)
			}
			r.checkRestart(fmt.Sprint("at file ", nth))
		}
	})
}

// signalBefore returns the error of a start that gets a signal before a step.
func (r *stopTrial) signalBefore(step string) error {
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	o := r.options
	o.Hooks.beforeStep = func(next string, _ *lifetime) {
		if next == step {
			cancel(ErrStopRequested)
		}
	}
	_, err := Start(guardtest.Watch(ctx, r), o)
	return err
}

// keeps I6
func TestASignalDuringTheStartHidesNoCrashAndNoLoss(t *testing.T) {
	for name, damage := range map[string]func(*vfs.Mem) error{
		"crash":       func(disk *vfs.Mem) error { return disk.Remove("data/.kafka_cleanshutdown") },
		"shorter log": func(disk *vfs.Mem) error { return vfs.WriteFile(disk, "data/t-0/00000000000000000000.log", nil) },
		"missing log": func(disk *vfs.Mem) error { return disk.RemoveAll("data/t-0") },
	} {
		onSite(t, func(s site) {
			guardtest.Expect(s, guard.LogIncomplete, guard.LossReport)
			r := newStopTrial(s, "single node")
			must.Succeed(s, damage(r.disk))
			if err := r.signalBefore("damage report"); !errors.Is(err, context.Canceled) || r.markedClean() {
				s.Errorf("%s: %v, marked as clean: %v", name, err, r.markedClean())
			}
		})
	}
}

// keeps I6
func TestASignalDuringTheStartKeepsTheCheckForHangingTransactionsDue(t *testing.T) {
	onSite(t, func(s site) {
		r := newStopTrial(s, "single node")
		must.Succeed(s, vfs.WriteFile(r.disk, "data/.kafka_cleanshutdown", []byte(`{"version":0,"brokerEpoch":-1}`)))
		if err := r.signalBefore("replicas"); !errors.Is(err, context.Canceled) {
			s.Fatal(err)
		}
		if epoch := r.restart().logs.PreviousBrokerEpoch(); epoch >= 0 {
			s.Errorf("the next start finds a clean stop in epoch %d", epoch)
		}
	})
}

func TestANodeThatIsDecommissionedWhileItLoadsStopsCleanly(t *testing.T) {
	onSite(t, func(s site) {
		first, disk := s.start(1), vfs.NewMem()
		letGo := sync.OnceFunc(func() {
			leaving := first.quorum.committed().Broker(2)
			records := []kmeta.Record{
				metadata.DecommissionedConfig(metadata.FormerBroker{ID: 2, Directories: leaving.Directories}).Record(),
				&kmeta.UnregisterBrokerRecord{BrokerID: 2, BrokerEpoch: leaving.Epoch},
			}
			writeMetadata(s.T, first, records...)
			time.Sleep(time.Second)
		})
		_, err := s.try(2, hookedDisk{disk, func(name string) {
			if path.Base(name) == lossreport.FileName {
				letGo()
			}
		}}, trialRoles["broker"]...)
		if !errors.Is(err, ErrDecommissioned) {
			s.Errorf("the start: %v", err)
		}
	})
}

func TestASignalAfterACrashLeavesNoJournal(t *testing.T) {
	for _, at := range []string{"quorum", "replicas", "damage report", "listeners"} {
		onSite(t, func(s site) {
			r := newStopTrial(s, "single node")
			r.options.Properties["log.flush.interval.messages"] = "1"
			n := r.restart()
			p := n.Replicas().Partition("t", 0)
			for range 3 {
				must.Succeed(s, storagetest.ErrOf(p.Append(pack(s.T, nil, "v"), 1, storage.AppendOptions{})))
				synctest.Wait() // for its fsync
			}
			n.Abort()
			hasJournal := func() bool {
				logs := must.Get(logdir.OpenManager(logdir.ManagerOptions{FS: r.disk.Synced(), Dirs: []string{"data"}, NodeID: n.id}))
				defer logs.Abort()
				return logs.HasJournal()
			}
			if !hasJournal() {
				s.Fatal("the crash has left no journal")
			}
			if err := r.signalBefore(at); !errors.Is(err, context.Canceled) || errors.Is(err, ErrJournalKept) || hasJournal() {
				s.Errorf("before %s: %v, a journal is left: %v", at, err, hasJournal())
			}
			if end := r.restart().Replicas().Partition("t", 0).Log().EndOffset(); end != 4 {
				s.Errorf("before %s: the log ends at %d", at, end)
			}
		})
	}
}
