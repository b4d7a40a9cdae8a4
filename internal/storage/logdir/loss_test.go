package logdir

import (
	"testing"

	"github.com/quire-log/quire/internal/testing/tables"
)

func TestLossKindFollowsItsTable(t *testing.T) {
	names := map[LossKind]string{NoLoss: "NoLoss", LostUnflushed: "LostUnflushed", LostFlushed: "LostFlushed"}
	tables.Check(t, tables.Read(t, "loss.go", "kind"), 4, func(is map[string]bool) string {
		return names[lossSigns{is["marked"], is["stoppedCleanly"], is["belowHighWatermark"], is["belowRecoveryPoint"]}.kind()]
	})
}
