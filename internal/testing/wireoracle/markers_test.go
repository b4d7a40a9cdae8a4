package wireoracle

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/must"
)

// A coordinator writes a marker at least once, and on rare occasions Kafka's writes one twice. All later offsets of that partition then
// differ between the clusters, so the history must begin again.

// skipIfKafkaRepeatedMarker is called before a history fails. It ends only the first attempt, so that a lasting difference is reported.
// keeps I6
func (h *history) skipIfKafkaRepeatedMarker() {
	if !h.mayBeginAgain {
		return
	}
	h.mayBeginAgain = false
	for _, p := range h.partitions {
		if offset, found := h.repeatedMarker(p); found {
			h.Skipf("Kafka has written a marker twice, at offset %d of %+v", offset, *p)
		}
	}
}

// repeatedMarker returns the offset of a marker that only Kafka has, and that equals the previous batch of its producer.
func (h *history) repeatedMarker(p *partition) (offset int64, found bool) {
	quire, previous := h.readLog(h.quire, p), map[int64]batch{}
	for _, b := range h.readLog(h.kafka, p) {
		before := previous[b.ProducerID]
		previous[b.ProducerID] = b
		if !b.isControl() || !before.isControl() || b.ProducerEpoch != before.ProducerEpoch || !slices.Equal(b.Records, before.Records) {
			continue
		}
		sameMarker := func(q batch) bool {
			sameProducer := slices.Index(h.quire.producerIDs, q.ProducerID) == slices.Index(h.kafka.producerIDs, b.ProducerID)
			return q.isControl() && q.FirstOffset == b.FirstOffset && sameProducer
		}
		if !slices.ContainsFunc(quire, sameMarker) {
			return b.FirstOffset, true
		}
	}
	return 0, false
}

// readLog returns the batches that the leader of a partition has committed.
func (h *history) readLog(c *client, p *partition) (all []batch) {
	for offset := p.start; ; {
		response := ask[*kmsg.FetchResponse](h, c, p.leader, fetchOf(p, offset).build(c))
		batches, _ := splitBatches(response.Topics[0].Partitions[0].RecordBatches)
		if len(batches) == 0 {
			return all
		}
		all, offset = append(all, batches...), batches[len(batches)-1].end()
	}
}

// testRepeatedMarker sends Kafka a marker again. Equal markers in both clusters, as an empty transaction leaves them, must not count.
func (r *run) testRepeatedMarker(t *testing.T) {
	h := newHistory(t, r, 0)
	p, pr := h.createTopic(1)[0], h.newProducer(transactionsV1, longTimeoutMillis)
	for range 2 {
		h.addPartitions(pr, p)
		h.endTransaction(pr, true)
	}
	if offset, found := h.repeatedMarker(p); found && len(h.readLog(h.kafka, p)) == 2 {
		t.Fatalf("the marker at offset %d counts as repeated, although both clusters have it", offset)
	}

	marker := kmsg.WriteTxnMarkersRequestMarker{
		ProducerID: h.kafka.producerIDs[pr.id], ProducerEpoch: pr.epoch, Committed: true,
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: p.topic, Partitions: []int32{p.index}}},
	}
	request := &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{marker}}
	must.Get(roundTrip(h.kafka.conns[p.leader], request))
	if offset, found := h.repeatedMarker(p); !found || offset != 2 {
		t.Fatalf("the repeated marker at offset 2 gives %d, %v", offset, found)
	}
}
