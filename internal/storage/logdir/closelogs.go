package logdir

import (
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/segments"
)

// Closing a written log takes about six fsyncs, one after another. So many logs close at once, and share their fsyncs.
const (
	// sharedSyncLogsMin is the number of written logs from which the whole volume is synced. That also waits for the
	// writes of other programs.
	sharedSyncLogsMin = 64
	// closesMax bounds the logs that close at once if each fsync blocks a thread, and sharedClosesMax if they share fsyncs.
	closesMax       = 32
	sharedClosesMax = 1024
	// descriptorsPerClose is what a closing log holds while it waits: its segment and one more file.
	descriptorsPerClose = 2
)

// closeLogs closes the logs of a directory. The failure of one does not keep the others from closing.
func (m *Manager) closeLogs(d *dataDir, held []*managedLog) (err error) {
	atOnce := closesMax
	if countWritten(held) >= sharedSyncLogsMin {
		if end := segments.ShareSyncs(m.o.FS, d.path); end != nil {
			defer func() { err = errors.Join(err, end()) }()
			atOnce = sharedClosesMax
		}
	}
	affordable := vfs.ProcessBudget().Files / descriptorsPerClose / len(m.dirs)
	var group errgroup.Group
	group.SetLimit(max(1, m.o.RecoveryThreads, min(atOnce, affordable)))
	errs := make([]error, len(held))
	for i, h := range held {
		group.Go(func() error {
			if err := h.log.Close(); err != nil {
				errs[i] = fmt.Errorf("%s: close: %w", h.tp, err)
			}
			return nil
		})
	}
	_ = group.Wait()
	return errors.Join(errs...)
}

// countWritten counts the logs that have files to make durable when they close.
func countWritten(held []*managedLog) (count int) {
	for _, h := range held {
		if h.log.Written() {
			count++
		}
	}
	return count
}
