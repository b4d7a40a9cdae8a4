package cleaner

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// A plannedPartition counts how often it is planned.
type plannedPartition struct {
	Partition
	log       *storage.Log
	cleanedTo Offset
	plans     *int
}

func (p *plannedPartition) Log() Log              { return p.log }
func (p *plannedPartition) Removed() bool         { return false }
func (p *plannedPartition) HighWatermark() Offset { return p.log.EndOffset() }

func (p *plannedPartition) FirstDirtyOffset() Offset {
	*p.plans++
	return p.cleanedTo
}

func (p *plannedPartition) SetCleanedTo(offset Offset) error {
	p.cleanedTo = offset
	return nil
}

// cleanLogs makes logs dirty and cleans them all. It returns the plans and the time that one cleaning took.
func cleanLogs(t testing.TB, count int) (plans int, _ time.Duration) {
	cfg := storagetest.Config()
	cfg.Compact = true
	var all []Partition
	for range count {
		l, b := must.Get(storage.OpenLog(storagetest.Options(storagetest.NewMem(t), cfg))), record.NewBuilder()
		t.Cleanup(l.Abandon)
		b.Add(record.Record{Key: []byte("k"), Value: []byte("v"), Timestamp: time.Now().UnixMilli()})
		must.Get(l.Append(must.Get(b.Batch(nil)), storage.AppendOptions{}))
		must.Succeed(t, l.Roll())
		all = append(all, &plannedPartition{log: l, plans: &plans})
	}
	c := New(Settings{}, func() []Partition { return all }, func(e storage.Event) { t.Fatal(e) }, slog.New(slog.DiscardHandler))
	round, began := &cleanRound{pace: c.Pace, workers: workerCount, loadFactor: 0.9, memory: 1 << 10}, time.Now()
	for more := true; more; {
		more = c.cleanDue(t.Context(), round, 0, nil)
	}
	if slices.ContainsFunc(all, func(p Partition) bool { return p.(*plannedPartition).cleanedTo != 1 }) {
		t.Error("a log was not cleaned")
	}
	return plans / count, time.Since(began) / time.Duration(count)
}

func TestACleaningDoesNotPlanAllLogs(t *testing.T) {
	if plans, _ := cleanLogs(t, 40); plans > 10 {
		t.Errorf("%d plans for each cleaning", plans)
	}
}

func BenchmarkCleaningAmongLogs(b *testing.B) {
	for _, count := range []int{100, 1000} {
		b.Run(fmt.Sprint("logs=", count), func(b *testing.B) {
			for b.Loop() {
				plans, took := cleanLogs(b, count)
				b.ReportMetric(float64(plans), "plans/cleaning")
				b.ReportMetric(float64(took), "ns/cleaning")
			}
		})
	}
}
