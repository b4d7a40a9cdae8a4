package node

import (
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node/settings"
	"github.com/quire-log/quire/internal/storage/cleaner"
)

// followStorage has what all logs share act on the broker's dynamic values.
func (n *Node) followStorage(img *metadata.Image) {
	cfg := n.dynamic(img)
	n.cordon(cfg)
	n.logs.PreferFreeSpace(img.Balancing())
	n.logs.SetCleaner(cleanerConfig(cfg.Dynamic))
	n.logs.SetDiskPercent(cfg.Logs.DiskPercent)
	n.logs.SetDeleteDelay(cfg.Logs.DeleteDelayMs)
}

// cleanerConfig is what the broker's settings say of compaction.
func cleanerConfig(cfg *settings.Dynamic) cleaner.Settings {
	if !cfg.Cleaner.Enabled {
		return cleaner.Settings{}
	}
	return cleaner.Settings{
		Threads:        cfg.Cleaner.Threads,
		DedupeBytes:    cfg.Cleaner.DedupeBytes,
		LoadFactor:     cfg.Cleaner.LoadFactor,
		BytesPerSecond: cfg.Cleaner.BytesPerSecond,
		BackoffMs:      cfg.Cleaner.BackoffMs,
	}
}
