package logdir

import (
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/internal/testing/tables"
)

func TestLossKindFollowsItsTable(t *testing.T) {
	names := map[ShortfallKind]string{NoLoss: "NoLoss", LostUnflushed: "LostUnflushed", LostFlushed: "LostFlushed"}
	tables.Check(t, tables.Read(t, "loss.go", "kind"), 4, func(is map[string]bool) string {
		return names[lossSigns{is["marked"], is["stoppedCleanly"], is["belowHighWatermark"], is["belowRecoveryPoint"]}.kind()]
	})
}

// The topic was deleted and created again while the node was down.
func TestNewLogHasNotLostTheRecordsOfAStray(t *testing.T) {
	w := newWorld(t, "/a")
	m := w.start()
	w.append(w.create(m, "orders", 0), 5)
	w.close(m, 7)
	storagetest.Put(t, w.fs, "/a/replication-offset-checkpoint", "0\n1\norders 0 5\n")
	m = w.open()
	storagetest.Must(t, m.LoadLogs(t.Context(), w.owner, func(TopicPartition, kmeta.UUID) bool { return false }))
	if loss := m.Shortfall(w.create(m, "orders", 0).Partition()); loss != (Shortfall{LostLog, -1}) {
		t.Errorf("the loss is %+v", loss)
	}
	w.close(m, 8)
}
