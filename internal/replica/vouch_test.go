package replica

import (
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
)

func TestJoiningTheISRKeepsNoAppendWaitingForTheMark(t *testing.T) {
	c := newCluster(t)
	cfg := storage.DefaultConfig()
	cfg.FlushMessages = 1
	c.configs["t"] = cfg
	id := kmeta.RandomUUID()
	c.apply(&kmeta.TopicRecord{Name: "t", TopicID: id},
		&kmeta.PartitionRecord{TopicID: id, Replicas: []int32{2, self}, ISR: []int32{2}, Leader: 2, Directories: make([]kmeta.UUID, 2)})
	p := c.m.Partition("t", 0)
	if p.Log().FsyncMarked() {
		t.Fatal("a replica outside the ISR has the mark")
	}
	dir := p.Log().Dir()
	c.fs.FailEvery(syscall.EIO, func(op, name string) bool {
		if op != "syncdir" || name != dir {
			return false
		}
		if p.mu.TryRLock() {
			p.mu.RUnlock()
		} else {
			t.Error("the partition takes no append during the fsync")
		}
		return false
	})
	joined := kmeta.NewPartitionChangeRecord()
	joined.TopicID, joined.ISR = id, []int32{2, self}
	c.apply(joined)
	if !p.Log().FsyncMarked() {
		t.Error("a member of the ISR has no mark")
	}
}
