package wireoracle

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/must"
)

// compact returns when each replica has been cleaned once. The partition must have segments of 1 MiB, and no producers.
func (h *history) compact(p *partition) {
	twice := h.newBatch(1, 10) // so that the last cleaned segment changes too
	h.append(p, twice)
	h.append(p, twice)
	active := p.end
	h.append(p, h.newBatch(1, 1<<20-80))
	h.settle()
	h.configure(kmsg.ConfigResourceTypeTopic, p.topic, "cleanup.policy=compact")
	p.compacted = true
	h.awaitEverywhere("a log without repeated keys", func(c *client, broker int32) (any, bool) {
		var keys []string
		for next := p.start; next < active; {
			r := ask[*kmsg.FetchResponse](h, c, broker, fetchOf(p, next).build(c)).Topics[0].Partitions[0]
			batches, _ := splitBatches(r.RecordBatches)
			if len(batches) == 0 {
				return r, false
			}
			for _, b := range batches {
				for _, record := range must.Get(b.records()) {
					keys = append(keys, string(record.Key))
				}
				next = b.end()
			}
		}
		slices.Sort(keys)
		return len(keys), len(slices.Compact(keys)) == len(keys)
	})
}
