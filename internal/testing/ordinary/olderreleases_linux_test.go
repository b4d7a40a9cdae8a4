package ordinary

import (
	"strings"

	"github.com/quire-log/quire/internal/guard"
)

// Releases before 0.7.0 do not name their guards. These messages and metrics show those that an ordinary situation could trip.
var (
	olderMessages = map[string]guard.Guard{
		`"fenced a broker`:                          guard.Fence,
		`"a broker is unfit`:                        guard.Unfit,
		`"moved partitions away`:                    guard.Handover,
		`"moved leadership away`:                    guard.Handover,
		`"this node gave up the leadership`:         guard.ControllerYield,
		`"giving up the leadership`:                 guard.ControllerYield,
		`"the damaged metadata log`:                 guard.MetadataDamage,
		`"the metadata log has lost`:                guard.MetadataDamage,
		`"shrinking the ISR`:                        guard.ISRShrink,
		`corrupt `:                                  guard.LogCorrupt,
		`log-shorter `:                              guard.LogIncomplete,
		`log-missing `:                              guard.LogIncomplete,
		`"the journal is damaged`:                   guard.LogIncomplete,
		`diverged `:                                 guard.LogDiverged,
		`"a partition is offline`:                   guard.LogOffline,
		`"the metadata log failed`:                  guard.LogOffline,
		`set-aside `:                                guard.SetAside,
		`stray `:                                    guard.Stray,
		`"compaction failed`:                        guard.Uncleanable,
		`"log directory is offline`:                 guard.DirOffline,
		`"a log directory is full`:                  guard.DiskFull,
		`hold-overridden `:                          guard.HoldOverride,
		`"memory is nearly exhausted`:               guard.MemoryExhausted,
		`"closed a connection: the client was slow`: guard.SlowClient,
		`"closed a connection: the client does not`: guard.SlowClient,
		`"new connections wait`:                     guard.ConnectionLimit,
		`"disconnected the clients`:                 guard.DisconnectClients,
		`"aborted a hanging transaction`:            guard.HangingTransaction,
		`"acknowledged records may be lost`:         guard.LossReport,
	}
	olderMetrics = map[guard.Guard]string{
		guard.MemoryRefusal:   "quire_memory_pool_refusals_total{",
		guard.UncleanElection: "quire_unacknowledged_losses{",
	}
)

// firingsIn returns the firings in a log of any release.
func firingsIn(log string) (firings []guard.Firing) {
	for line := range strings.Lines(log) {
		if named := guard.InLog(line); len(named) > 0 {
			firings = append(firings, named...)
			continue
		}
		_, message, _ := strings.Cut(line, " msg=")
		for prefix, g := range olderMessages {
			if strings.HasPrefix(message, prefix) {
				firings = append(firings, guard.Firing{Guard: g, Line: strings.TrimSpace(line)})
			}
		}
	}
	return firings
}

func countInOlderRelease(g guard.Guard, series map[string]float64) (count float64) {
	if prefix, ok := olderMetrics[g]; ok {
		for name, value := range series {
			if strings.HasPrefix(name, prefix) && !strings.Contains(name, `pool="fetches"`) { // that pool refuses no request
				count += value
			}
		}
	}
	return count
}
