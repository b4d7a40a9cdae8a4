package logdir

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/vfs"
)

// Closing a written log takes about six fsyncs, one after another, and recovering one takes up to five. So many logs do that at once, and
// share their fsyncs.
const (
	// sharedSyncLogsMin is the number of such logs from which the whole volume is synced. That also waits for the
	// writes of other programs.
	sharedSyncLogsMin = 64
	// syncingLogsMax bounds the logs that work at once if each fsync blocks a thread, and sharingLogsMax if they share fsyncs.
	syncingLogsMax = 32
	sharingLogsMax = 1024
	// descriptorsPerLog is what a log holds while it waits: its segment and one more file.
	descriptorsPerLog = 2
	// closingLogBytes is about what a log takes while it closes, and closingProducerBytes what each producer adds for the snapshot.
	closingLogBytes      = 32 << 10
	closingProducerBytes = 256
)

// shareSyncs prepares a directory for this many logs that need fsyncs. It returns how many may work at once. The caller calls end.
func (ds *dirSet) shareSyncs(d *dataDir, logs int) (atOnce int, end func() error) {
	atOnce, end = syncingLogsMax, func() error { return nil }
	if logs >= sharedSyncLogsMin {
		if endSharing := ds.watched.ShareSyncs(d.path); endSharing != nil {
			atOnce, end = sharingLogsMax, endSharing
		}
	}
	affordable := vfs.ProcessBudget().Files / descriptorsPerLog / len(ds.dirs)
	return max(1, ds.o.RecoveryThreads, min(atOnce, affordable)), end
}

// loadConcurrency is shareSyncs for opening this many logs at the start. num.recovery.threads.per.data.dir still bounds the reading of
// large ones.
func (ds *dirSet) loadConcurrency(d *dataDir, logs int) (atOnce int, end func()) {
	if d.clean || logs < sharedSyncLogsMin {
		return max(1, ds.o.RecoveryThreads), func() {}
	}
	atOnce, endSharing := ds.shareSyncs(d, logs)
	return atOnce, func() {
		if err := endSharing(); err != nil {
			ds.log.Warn("could not sync the volume, so each log was fsynced by itself", "directory", d.path, "error", err)
		}
	}
}

// closeLogs closes the logs of a directory. The failure of one does not keep the others from closing.
func (ds *dirSet) closeLogs(d *dataDir, held []*managedLog) (err error) {
	atOnce, end := ds.shareSyncs(d, countWritten(held))
	defer func() { err = errors.Join(err, end()) }()
	var group errgroup.Group
	group.SetLimit(atOnce)
	errs := make([]error, len(held))
	affordable := memory.Limit() / 16
	closing := semaphore.NewWeighted(affordable)
	for i, h := range held {
		group.Go(func() error {
			bytes := min(closingLogBytes+closingProducerBytes*int64(h.log.Producers().Len()), affordable)
			if err := closing.Acquire(context.Background(), bytes); err != nil {
				return err
			}
			defer closing.Release(bytes)
			if err := h.log.Close(); err != nil {
				errs[i] = fmt.Errorf("%s: close: %w", h.tp, err)
			}
			return nil
		})
	}
	err = group.Wait()
	return errors.Join(append(errs, err)...)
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
