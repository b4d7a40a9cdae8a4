package cluster

import (
	"reflect"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/metadata"
)

// A progressWatch knows since when an operation has come no closer to its end. A remainder that only rises and falls, as when
// producers write as fast as a move copies, is no progress.
type progressWatch struct {
	operations *metadata.Operations // nil before the first report
	least      [3]int64             // of the bytes, the moves and changes of leaders, and the replicas out of sync
	since      time.Time
}

func newProgressWatch() *progressWatch { return &progressWatch{since: time.Now()} }

func (w *progressWatch) stalledFor() time.Duration { return time.Since(w.since) }

func (w *progressWatch) observe(r *admin.ClusterReport) {
	work := r.Plan.Remainder()
	left := [3]int64{work.Bytes, int64(work.Moves + r.Plan.Leaders)}
	for _, b := range r.Brokers {
		left[2] += int64(b.OutOfSync)
	}
	if !reflect.DeepEqual(w.operations, &r.Operations) { // another operation adds its own work
		w.operations, w.least = &r.Operations, left
	}
	for i, n := range left {
		if n < w.least[i] {
			w.least[i], w.since = n, time.Now()
		}
	}
}
