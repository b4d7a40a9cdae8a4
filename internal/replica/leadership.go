package replica

import (
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/metadata"
)

// A leadership is a time in which this broker has led the same log without a break. It can span several leader epochs, and stays in the
// partition's state until the next one begins. Only its methods change it.
type leadership struct {
	leading   bool   // it has not ended
	ledFrom   Epoch  // its first leader epoch
	committed Offset // the high watermark at its end

	arrivals    *arrivals
	lastRefusal *atomic.Pointer[vfs.Refusal] // see Partition.LastRefusal
	acksOneEnd  *atomic.Int64                // no record from there on was acknowledged before the ISR had it

	epochStart Offset      // the log end offset when the current leader epoch began
	isr        *isrTracker // of that epoch; nil without other replicas, and after the end
}

// beginEpoch continues the leadership, or begins a new one if it has ended.
func (l *leadership) beginEpoch(epoch Epoch, logEnd Offset) {
	if !l.leading {
		*l = leadership{
			leading: true, ledFrom: epoch, arrivals: &arrivals{began: time.Now()},
			lastRefusal: new(atomic.Pointer[vfs.Refusal]), acksOneEnd: new(atomic.Int64),
		}
	}
	l.epochStart, l.isr = logEnd, nil
}

// trackReplicas takes the replicas and the ISR from the metadata.
func (l *leadership) trackReplicas(self int32, meta *metadata.Partition, safeEnd Offset) {
	if l.isr == nil && len(meta.Replicas) > 1 {
		l.isr = &isrTracker{partitionEpoch: -1, appended: safeEnd}
	}
	if l.isr != nil {
		l.isr.update(self, meta)
	}
}

// resign ends the leadership, unless it has ended.
func (l *leadership) resign(highWatermark Offset) {
	if l.leading {
		l.leading, l.isr, l.committed = false, nil, highWatermark
	}
}

// noteRefusal is called for each append, with nil after a success.
func (l *leadership) noteRefusal(refusal *vfs.Refusal) {
	if l.lastRefusal.Load() != refusal {
		l.lastRefusal.Store(refusal)
	}
}

func (l *leadership) refusal() *vfs.Refusal {
	if l.lastRefusal == nil {
		return nil
	}
	return l.lastRefusal.Load()
}

// noteAcksOne raises acksOneEnd.
func (l *leadership) noteAcksOne(end Offset) {
	for old := l.acksOneEnd.Load(); old < int64(end) && !l.acksOneEnd.CompareAndSwap(old, int64(end)); {
		old = l.acksOneEnd.Load()
	}
}

// handoverLeft is positive while the last BeginHandover lasts.
func (l *leadership) handoverLeft() time.Duration {
	if l.isr == nil {
		return 0
	}
	if at := l.isr.handoverAt.Load(); at != nil {
		return handoverMax - time.Since(*at)
	}
	return 0
}
