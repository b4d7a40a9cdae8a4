package sharepartition

import "sort"

// A lot is offsets that were first acquired as one range, with the rest of their last batch, or that were loaded as one range.
// They are delivered together again. Kafka calls it an in-flight batch.
type lot struct{ first, last int64 }

func (l lot) len() int64 { return l.last - l.first + 1 }

// lotIndex finds the first lot that ends at offset or later.
func (p *Partition) lotIndex(offset int64) int {
	return sort.Search(len(p.lots), func(i int) bool { return p.lots[i].last >= offset })
}

// mostDeliveries returns the highest delivery count of a lot's available records.
func (p *Partition) mostDeliveries(l lot) (most int16) {
	for _, r := range p.runs[p.index(l.first):] {
		if r.First > l.last {
			break
		}
		if r.deliverable() {
			most = max(most, r.DeliveryCount)
		}
	}
	return most
}
