package node

import (
	"context"
	"log/slog"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/replica/logmove"
	"github.com/quire-log/quire/internal/replica/scrub"
	"github.com/quire-log/quire/internal/storage"
)

// storageEvents are the recent events of the node's logs and directories.
type storageEvents struct {
	storage.EventRing
	log *slog.Logger
}

// eventGuards are the events of a partition that show a guard's action.
var eventGuards = map[storage.EventKind]guard.Guard{
	storage.EventCorrupt:        guard.LogCorrupt,
	storage.EventLogShorter:     guard.LogIncomplete,
	storage.EventLogMissing:     guard.LogIncomplete,
	storage.EventJournalDamaged: guard.LogIncomplete,
	storage.EventLogFailed:      guard.LogOffline,
	storage.EventStray:          guard.Stray,
	storage.EventHoldOverridden: guard.HoldOverride,
	replica.EventSetAside:       guard.SetAside,
	scrub.EventDiverged:         guard.LogDiverged,
}

// record keeps and logs a storage event.
func (s *storageEvents) record(e storage.Event) {
	s.Add(e)
	if e.Partition.Topic == "" { // package logdir logs the events of a directory itself, with more detail
		return
	}
	level := slog.LevelInfo
	switch e.Kind {
	case storage.EventRoll, storage.EventScan: // routine, and frequent at every start after a kill
		level = slog.LevelDebug
	case storage.EventCorrupt, scrub.EventRepairFailed, scrub.EventDiverged, logmove.EventFailed, storage.EventLogShorter,
		replica.EventElectionDropped, storage.EventJournalDamaged:
		level = slog.LevelError
	case storage.EventFutureTimestamp, storage.EventHoldOverridden, storage.EventEpochsRebuilt:
		level = slog.LevelWarn
	case storage.EventRecover:
		if e.Partition == storage.MetadataPartition { // whatever it lost is lost to every client
			level = slog.LevelWarn
		}
	}
	args := []any{"partition", e.Partition.String(), "offset", e.Offset, "cause", e.Cause}
	if g, fires := eventGuards[e.Kind]; fires {
		g.Log(s.log, level, string(e.Kind), args...)
		return
	}
	s.log.Log(context.Background(), level, string(e.Kind), args...)
}
