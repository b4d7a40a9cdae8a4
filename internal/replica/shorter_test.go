package replica

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// A log that came back with less than it had is led in a later epoch only. keeps I6
func TestShorterLogWaitsForAnEpoch(t *testing.T) {
	c := newCluster(t)
	id := c.create("t", 1)
	p := c.m.Partition("t", 0)
	for range 3 {
		if _, err := p.Append(batchOf(t, "a"), 1, storage.AppendOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	had := p.Log()
	cameBack := func(records int) *storage.Log {
		t.Helper()
		l, err := storage.OpenLog(storage.LogOptions{
			FS: c.fs, Dir: "elsewhere/t-0", Partition: p.TopicPartition(), TopicID: id, Config: storage.DefaultConfig(),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(l.Abandon)
		for l.EndOffset() < Offset(records) {
			if _, err := l.Append(batchOf(t, "a"), storage.AppendOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		return l
	}
	said := metadata.Partition{Leader: self, LeaderEpoch: 0, ISR: []int32{self}, Replicas: []int32{self}}
	shorter := cameBack(2)
	if err := p.applyMetadata(shorter, &said, 1); err != nil || p.Log() != had || had.EndOffset() != 3 {
		t.Fatalf("in the same epoch: %v", err)
	}
	var offline *OfflineError
	if err := p.CheckLeader(-1); !errors.As(err, &offline) {
		t.Errorf("meanwhile: %v", err)
	}
	said.LeaderEpoch = 1
	if err := p.applyMetadata(shorter, &said, 1); err != nil || p.Log() != shorter || p.CheckLeader(1) != nil || p.HighWatermark() != 2 {
		t.Fatalf("in the next: %v, high watermark %d", err, p.HighWatermark())
	}
	if a, err := p.Append(batchOf(t, "b"), 1, storage.AppendOptions{}); err != nil || a.BaseOffset != 2 {
		t.Errorf("%+v, %v", a, err)
	}
	if epoch, end := shorter.EndOffsetForEpoch(0); epoch > 0 || end != 2 {
		t.Errorf("epoch %d ends at %d", epoch, end)
	}
}

// A directory's checkpoints are the only evidence that its logs lost flushed records, and taking one log into use
// rewrites them for all. After a crash at that point, a log without its mark would pass for complete. keeps I9
func TestEveryLossIsMarkedBeforeACheckpointIsWritten(t *testing.T) {
	const partitions = 2 * openAtOnce
	c, id := newCluster(t), kmeta.RandomUUID()
	created := []kmeta.Record{&kmeta.TopicRecord{Name: "t", TopicID: id}}
	var leaderless []kmeta.Record
	for i := range int32(partitions) {
		created = append(created, &kmeta.PartitionRecord{
			PartitionID: i, TopicID: id, Replicas: []int32{self, 2}, ISR: []int32{self}, Leader: self, Directories: make([]kmeta.UUID, 2),
		})
		change := moved(id, i, -1).(*kmeta.PartitionChangeRecord)
		change.ISR = []int32{2}
		leaderless = append(leaderless, change)
	}
	c.apply(created...)
	for _, p := range c.m.Partitions() {
		storagetest.Must(t, storagetest.ErrOf(p.Append(batchOf(t, "a"), 1, storage.AppendOptions{})))
	}
	c.apply(leaderless...)
	c.close()
	for i := range partitions {
		storagetest.Must(t, vfs.WriteFile(c.fs, fmt.Sprintf("data/t-%d/%020d.log", i, 0), nil))
	}
	c.open([]string{"data"})
	storagetest.Must(t, c.logs.LoadLogs(t.Context(), c.owner(), func(TopicPartition, kmeta.UUID) bool { return true }))

	marked, markedAtCheckpoint := 0, -1
	c.fs.FailEvery(syscall.EIO, func(op, name string) bool { // it only observes
		if op == "create" && strings.HasSuffix(name, ".quire-lost-records") {
			marked++
		} else if markedAtCheckpoint < 0 && strings.Contains(name, "recovery-point-offset-checkpoint") {
			markedAtCheckpoint = marked
		}
		return false
	})
	c.m.Load(c.replayer.Image())
	if markedAtCheckpoint != partitions {
		t.Errorf("%d of %d logs were marked when the recovery points were first written", markedAtCheckpoint, partitions)
	}
}

// The stored high watermark of a log that lost its tail must not cover the records that take its place.
func TestLostTailLowersTheStoredHighWatermark(t *testing.T) {
	c := newCluster(t)
	c.apply(&kmeta.TopicRecord{Name: "t", TopicID: kmeta.UUID{1}}, &kmeta.PartitionRecord{
		TopicID: kmeta.UUID{1}, Replicas: []int32{self}, ISR: []int32{self}, Leader: self, Directories: make([]kmeta.UUID, 1),
	})
	c.m.Close()
	c.logs.Abort()
	const file = "data/" + checkpoint.HighWatermarkFile
	storagetest.Must(t, vfs.WriteFile(c.fs, file, []byte("0\n1\nt 0 5\n")))
	c.open([]string{"data"})
	storagetest.Must(t, c.logs.LoadLogs(t.Context(), c.owner(), nil))
	c.m.Load(c.replayer.Image())
	if stored, err := checkpoint.ReadOffsets(c.fs, file); err != nil || stored[TopicPartition{Topic: "t"}] != 0 {
		t.Errorf("the stored high watermarks are %v, %v; want 0", stored, err)
	}
}
