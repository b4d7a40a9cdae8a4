package simulation

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// diskLosses are the ways in which disks lose acknowledged records of t. Each returns where a restore finds them.
var diskLosses = map[string]struct {
	settings []string
	lose     func(*lossHistory) backup.LossOptions
}{
	"a rollback":                {[]string{withFsync}, (*lossHistory).rollBackTheWinner},
	"a damaged last write":      {[]string{withFsync}, (*lossHistory).damageTheWinner},
	"a power cut without fsync": {nil, (*lossHistory).loseEveryCache},
	"a segment that all lack":   {nil, (*lossHistory).loseASegment},
}

func TestRestoreHistoriesOfDisks(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(diskLosses)) {
		t.Run(name, func(t *testing.T) {
			simulateSeeds(t, seeds.Plan{Default: 1, CI: 3, Long: 50}, nil, func(c *cluster) {
				guardtest.Expect(c.t, guardtest.LostWrites...)
				guardtest.Expect(c.t, guardtest.DamagedFiles...)
				c.beginScenario(diskLosses[name].settings...)
				h := &lossHistory{cluster: c}
				h.writeSome()
				options := diskLosses[name].lose(h)
				c.heal()
				h.writeSome()
				if c.net.seed%2 == 0 { // after an election without A, the replica that has set records aside leads again
					c.electPreferred()
				}
				if len(h.readCommitted()) >= len(h.committed) {
					c.t.Fatal("no record was lost")
				}
				h.expectRestored(c.image().Losses(), options)
			})
		})
	}
}

func (h *lossHistory) writeSome() {
	for range 1 + h.random.IntN(6) {
		h.writePlain()
	}
	time.Sleep(time.Duration(h.random.IntN(7)) * time.Second) // a high watermark may be stored
}

// electAfter lets B win an election without A, after write has gone to both and spoil has changed the disk of B.
func (h *lossHistory) electAfter(write, spoil func()) backup.LossOptions {
	h.must(h.setDefault(logelection.TimeoutKey, 10_000))
	h.kill(C)
	h.awaitISR(A, A, B)
	write()
	h.kill(A, B)
	h.awaitLeaderless()
	spoil()
	h.start(B, C)
	h.await("t has a leader", func() bool { return h.leader("t") >= 0 })
	return backup.LossOptions{}
}

func (h *lossHistory) rollBackTheWinner() backup.LossOptions {
	snapshot := h.hosts[B].fs.Synced()
	return h.electAfter(h.writeSome, func() { h.hosts[B].fs = snapshot })
}

func (h *lossHistory) damageTheWinner() backup.LossOptions {
	h.committed = append(h.committed, largeValue)
	return h.electAfter(func() { h.put(largeValue) }, func() { h.damage(B, "t-0", ".log", flipBit) })
}

func (h *lossHistory) backUp() backup.LossOptions {
	b := h.newBackups()
	return backup.LossOptions{Store: b.store, Backup: must.Get(b.create(h.t.Context(), "t"))}
}

func (h *lossHistory) loseEveryCache() backup.LossOptions {
	for _, i := range h.random.Perm(3) { // each kernel writes back at another time
		h.must(h.replica(A+int32(i), "t").Log().Flush())
		h.writeSome()
	}
	options := h.backUp()
	h.loseUnflushed()
	return options
}

func (h *lossHistory) loseASegment() backup.LossOptions {
	base := h.replica(A, "t").Log().EndOffset()
	for range 2 {
		for _, id := range []int32{A, B, C} {
			h.must(h.replica(id, "t").Log().Roll())
		}
		h.writeSome()
	}
	options := h.backUp()
	h.stop(C, B, A)
	for _, id := range []int32{A, B, C} {
		h.must(h.hosts[id].fs.Remove("data/t-0/" + logfile.Name(base, logfile.LogSuffix)))
	}
	h.heal()
	h.await("the loss is stored", func() bool { return len(h.image().Losses()) > 0 })
	return options
}
