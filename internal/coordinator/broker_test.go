package coordinator

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// A broker is the replicas and the metadata that a coordinator runs on.
type broker struct {
	t        testing.TB
	id       int32
	log      *slog.Logger
	replicas *replica.Manager
	image    atomic.Pointer[metadata.Image]
	minISR   atomic.Int32 // 0 means 1
}

func newBroker(t testing.TB, fs vfs.FS, dir string, c storage.Config) *broker {
	t.Helper()
	b := &broker{t: t, id: 1, log: slog.New(slog.DiscardHandler)}
	b.image.Store(metadata.Empty())
	if err := logdir.Format(fs, dir, logdir.Meta{ClusterID: kmeta.RandomUUID().String(), NodeID: b.id, DirectoryID: kmeta.RandomUUID()},
		nil); err != nil {
		t.Fatal(err)
	}
	logs, err := logdir.OpenManager(logdir.ManagerOptions{
		FS: fs, Dirs: []string{dir}, NodeID: b.id, RecoveryThreads: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	logs.SetOwner(logdir.Owner{ConfigFor: func(string) storage.Config { return c }})
	b.replicas = replica.NewManager(replica.Options{
		NodeID: b.id, Logs: logs,
		ConfigFor: func(*metadata.Image, string) storage.Config { return c },
		MinISR:    func(*metadata.Image, string) int { return max(int(b.minISR.Load()), 1) },
	})
	t.Cleanup(func() {
		b.replicas.Close()
		logs.Abort()
	})
	return b
}

// apply replays metadata records and lets the replicas follow.
func (b *broker) apply(records ...kmeta.Record) (*metadata.Image, *metadata.Delta) {
	b.t.Helper()
	img := b.image.Load()
	img, d, err := metadata.NewReplayer(img).Replay(records, img.Offset()+metadata.Offset(len(records)), 1)
	if err == nil {
		b.image.Store(img)
		err = b.replicas.Apply(img, d)
	}
	if err != nil {
		b.t.Fatal(err)
	}
	return img, d
}

// createTopic creates a topic that this broker leads.
func (b *broker) createTopic(name string, partitions int32, followers ...int32) {
	b.t.Helper()
	id, replicas := kmeta.RandomUUID(), append([]int32{b.id}, followers...)
	records := []kmeta.Record{&kmeta.TopicRecord{Name: name, TopicID: id}}
	for p := range partitions {
		records = append(records, &kmeta.PartitionRecord{TopicID: id, PartitionID: p, Replicas: replicas, ISR: replicas, Leader: b.id})
	}
	b.apply(records...)
}

func (b *broker) options() Options {
	return Options{NodeID: b.id, Image: b.image.Load, Config: func(*metadata.Image) config.Layers { return config.Layers{} }, Replicas: b.replicas, Log: b.log}
}

// startTransactions starts both coordinators, and waits until they have loaded their partitions. It needs a simulated clock.
func (b *broker) startTransactions(t *testing.T) *Transactions {
	groups := StartGroups(b.options(), nil)
	t.Cleanup(groups.Close)
	c := StartTransactions(b.options(), groups, func(context.Context) (int64, int32, error) { return 0, 10, nil })
	t.Cleanup(c.Close)
	synctest.Wait()
	return c
}

// groupsOnDisk starts a group coordinator with one partition, and a topic "t".
func groupsOnDisk(t testing.TB) (*broker, *shards[*groupMachine]) {
	b := newBroker(t, vfs.OS(), t.TempDir(), storage.DefaultConfig())
	b.createTopic("t", 1)
	b.createTopic(OffsetsTopic, 1)
	g := StartGroups(b.options(), nil)
	t.Cleanup(g.Close)
	g.shards.await(t)
	return b, g.shards
}
