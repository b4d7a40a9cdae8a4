package wireoracle

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const shortWaitMillis = 40

// early reports whether a response came before its wait had ended. The margin allows for coarse timers. keeps I2
func (e exchange) early(waitMillis int32) bool {
	return e.took < time.Duration(waitMillis)*time.Millisecond*3/4
}

// fetchWithWait compares whether a fetch waits. If one cluster has not waited, the other gets longWait to prove the same.
func (h *history) fetchWithWait() {
	f := h.anyFetch(h.version(kmsg.Fetch, 4, newestFetch), pick(h, 1, 1, 3))
	f.minBytes, f.waitMillis = pick[int32](h, 0, 1, 1, 10_000, 200_000, 5<<20), shortWaitMillis
	for i, at := range f.positions {
		if at.offset <= at.end { // only Quire waits above the last stable offset
			f.positions[i].offset = min(at.offset, f.visibleEnd(at.partition))
		}
	}
	broker := h.mostlyLeader(f.positions[0].partition, 6)
	kafka, quire := h.send(broker, f.build)
	alike := h.compare(broker, kafka, quire)
	kafkaEarly, quireEarly := kafka.early(shortWaitMillis), quire.early(shortWaitMillis)
	h.note("a fetch waited", !kafkaEarly && !quireEarly)
	if alike && kafkaEarly != quireEarly {
		h.expectNoWait(broker, f)
	}
}

func (h *history) expectNoWait(broker int32, f fetch) {
	if _, known := h.run.reported.Load("wait"); known { // each further one would take longWait
		return
	}
	f.waitMillis = longWaitMillis
	kafka, quire := h.send(broker, f.build)
	if !kafka.early(longWaitMillis) || !quire.early(longWaitMillis) {
		h.run.reported.Store("wait", true)
		h.Errorf("DIFFERENCE at broker %d: Kafka took %v and Quire %v\n%s\n%s",
			broker, kafka.took, quire.took, describe(kafka.request), describe(kafka.response))
	}
}

// fetchOlderSegment checks that a reader with a backlog does not wait for bytes that its segment will never have.
func (h *history) fetchOlderSegment() {
	p := h.anyPartition()
	f := fetchOf(p, h.anyOffset(p))
	batches, _ := splitBatches(both[*kmsg.FetchResponse](h, p.leader, f.build).Topics[0].Partitions[0].RecordBatches)
	if len(batches) > 0 && batches[0].FirstOffset <= f.positions[0].offset && batches[len(batches)-1].end() < p.end {
		h.note("too few bytes in an older segment", true)
		f.minBytes = ampleBytes
		h.expectNoWait(p.leader, f)
	}
}

// expectWakeUp checks that a fetch waits until an event, and no longer.
// The responses are not compared, because each may show the event half done.
func (h *history) expectWakeUp(situation string, broker int32, f fetch, event func()) {
	f.waitMillis = longWaitMillis
	pending := map[*client]<-chan exchange{}
	for _, c := range h.clients() {
		pending[c] = start(c.dial(h.T, broker), f.build(c))
	}
	f.waitMillis = shortWaitMillis
	both[*kmsg.FetchResponse](h, broker, f.build) // meanwhile the fetches above begin to wait
	for c, done := range pending {
		if len(done) > 0 {
			h.Fatalf("DIFFERENCE: %s did not wait before %s: %s", c.name, situation, describe(f.build(c)))
		}
	}
	event()
	for c, done := range pending {
		if e := h.finish(c, broker, done); !e.early(longWaitMillis) {
			h.Errorf("DIFFERENCE: %s still waited after %s: %s", c.name, situation, describe(e.request))
		}
	}
	h.note("a wait ended by "+situation, true)
}

func (h *history) wakeByAppends() {
	h.settle()
	p, appends := h.anyPartition(), pick(h, 1, 3)
	f := fetchOf(p, p.end)
	f.minBytes = int32(appends) * 1000
	h.expectWakeUp("appends", h.mostlyLeader(p, 3), f, func() {
		for range appends {
			h.append(p, h.newBatch(1, 1000))
		}
	})
}

func (h *history) wakeByElection() {
	h.settle()
	p := h.anyPartition()
	f := fetchOf(p, p.end)
	f.minBytes, f.positions[0].epoch = 1, p.epoch
	h.expectWakeUp("an election", p.leader, f, func() { h.moveLeader(p) })
}
