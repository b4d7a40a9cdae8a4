package node

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica/stray"
)

// lastSweepMax bounds how long a decommissioned broker compares its stray directories with their partitions.
const lastSweepMax = time.Minute

// replayed takes the change of each committed batch of the metadata log.
func (n *Node) replayed(d *metadata.Delta, at time.Time) {
	n.history.Replayed(d, at)
	n.deletions.Replayed(n.id, d)
}

func (n *Node) newSweeper() *stray.Sweeper {
	return stray.New(stray.Options{
		NodeID: n.id, Logs: n.logs, Image: n.image, ConfigFor: n.logConfig, Deletions: &n.deletions, Brokers: n.toBrokers,
		Log: n.loggers.named(loggerStorage),
	})
}

// removeLastRecords runs on a decommissioned broker, which will not start again. It names what has to stay.
func (n *Node) removeLastRecords() {
	ctx, cancel := context.WithTimeout(n.running, lastSweepMax)
	defer cancel()
	n.strays.Sweep(ctx)
	left, err := n.strays.List()
	if err != nil {
		n.log.Warn("this decommissioned node may still have records: wipe its log directories", "error", err)
	}
	for _, d := range left {
		n.log.Warn("this decommissioned node still has records: delete the directory if they are not needed",
			"directory", d.Path, "bytes", d.Bytes, "cause", d.Reason)
	}
}
