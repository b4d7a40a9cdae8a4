package api

import (
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/record"
)

// expiredWarningInterval is the least time between two of a broker's warnings about expired records.
const expiredWarningInterval = 10 * time.Minute

// warnOfExpired warns if a written batch is already older than its topic's retention, as when a test uses a fixed date.
func (h *Data) warnOfExpired(topic string, batch record.Batch, retentionMs int64, now time.Time) {
	expires := retentionMs >= 0 && batch.MaxTimestamp() >= 0
	age := now.UnixMilli() - batch.MaxTimestamp()
	if !expires || age <= retentionMs {
		return
	}
	last := h.warnedOfExpired.Load()
	recently := last != nil && now.Sub(*last) < expiredWarningInterval
	if !recently && h.warnedOfExpired.CompareAndSwap(last, new(now)) {
		h.Log.Warn("a producer wrote records whose timestamps are older than retention.ms, so retention may delete them soon",
			"topic", topic, "age", units.FormatAge(age), "retention", units.FormatAge(retentionMs))
	}
}
