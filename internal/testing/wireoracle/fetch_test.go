package wireoracle

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A position is what a fetch asks of one partition.
type position struct {
	*partition
	offset           int64
	maxBytes         int32
	epoch, lastEpoch int32
}

// A fetch is a Fetch request without the ids of a cluster.
type fetch struct {
	version                        int16
	replica                        int32
	isolation                      int8
	rack                           string
	minBytes, maxBytes, waitMillis int32
	positions                      []position

	sessionIDs   map[*client]int32
	sessionEpoch int32
	forgotten    []*partition
}

const (
	newestFetch       = 18
	readCommitted     = 1
	unassignedReplica = 7
	ampleBytes        = 50 << 20
)

func fetchOf(p *partition, offset int64) fetch {
	return fetch{
		version: newestFetch, replica: -1, maxBytes: ampleBytes, sessionEpoch: -1,
		positions: []position{{partition: p, offset: offset, maxBytes: ampleBytes, epoch: -1, lastEpoch: -1}},
	}
}

func (f fetch) build(c *client) kmsg.Request {
	r := kmsg.NewPtrFetchRequest()
	r.Version, r.ReplicaID, r.IsolationLevel, r.Rack = f.version, f.replica, f.isolation, f.rack
	if f.version >= 15 {
		r.ReplicaState.ID = f.replica
	}
	r.MinBytes, r.MaxBytes, r.MaxWaitMillis = f.minBytes, f.maxBytes, f.waitMillis
	r.SessionID, r.SessionEpoch = f.sessionIDs[c], f.sessionEpoch
	for _, at := range f.positions {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = at.index, at.offset, at.maxBytes
		p.CurrentLeaderEpoch, p.LastFetchedEpoch = at.epoch, at.lastEpoch
		if len(r.Topics) == 0 || r.Topics[len(r.Topics)-1].Topic != at.topic {
			r.Topics = append(r.Topics, kmsg.FetchRequestTopic{Topic: at.topic, TopicID: c.topicIDs[at.topic]})
		}
		topic := &r.Topics[len(r.Topics)-1]
		topic.Partitions = append(topic.Partitions, p)
	}
	for _, p := range f.forgotten {
		r.ForgottenTopics = append(r.ForgottenTopics,
			kmsg.FetchRequestForgottenTopic{Topic: p.topic, TopicID: c.topicIDs[p.topic], Partitions: []int32{p.index}})
	}
	return r
}

func (f fetch) find(topic string, index int32) int {
	return slices.IndexFunc(f.positions, func(at position) bool { return at.topic == topic && at.index == index })
}

func (f fetch) visibleEnd(p *partition) int64 {
	if f.isolation == readCommitted {
		return p.stable
	}
	return p.end
}

func (h *history) anyPosition(p *partition) position {
	at := position{
		partition: p, offset: h.anyOffset(p), maxBytes: pick[int32](h, 0, 100, 1000, 32<<10, 32<<10, 256<<10, 1<<20),
		epoch: h.anyEpoch(p), lastEpoch: -1,
	}
	if h.oneIn(10) {
		at.offset = pick(h, p.start-1, p.end, p.end+1)
	}
	if h.oneIn(6) {
		at.lastEpoch = h.Int32N(p.epoch + 2)
	}
	return at
}

// anyFetch draws a fetch of up to so many partitions.
func (h *history) anyFetch(version int16, partitionsMax int) fetch {
	f := fetch{
		version: version, replica: -1, isolation: pick[int8](h, 0, readCommitted), sessionEpoch: -1,
		maxBytes: pick[int32](h, 0, 5000, 100_000, 1<<20, ampleBytes),
	}
	if h.oneIn(6) {
		f.rack = rackOf(pick[int32](h, 1, 2, 3))
	}
	for range partitionsMax {
		if p := h.anyTarget(); f.find(p.topic, p.index) < 0 {
			f.positions = append(f.positions, h.anyPosition(p))
		}
	}
	return f
}

func (h *history) fetchWithoutSession() {
	f := h.anyFetch(h.version(kmsg.Fetch, 4, newestFetch), pick(h, 1, 2, 8))
	if h.oneIn(15) {
		f.replica = unassignedReplica
	}
	broker := h.mostlyLeader(f.positions[0].partition, 4)
	h.advance(&f, broker, both[*kmsg.FetchResponse](h, broker, f.build))
}

// advance moves a fetch past the batches of Kafka's response, and returns the positions that have moved.
func (h *history) advance(f *fetch, broker int32, r *kmsg.FetchResponse) (moved []position) {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			i := f.find(t.Topic+h.kafka.topicName(t.TopicID), p.Partition)
			if i < 0 || p.ErrorCode != 0 {
				continue
			}
			at := &f.positions[i]
			switch batches, rest := splitBatches(p.RecordBatches); {
			case p.DivergingEpoch.EndOffset >= 0:
				h.note("a diverging epoch", true)
			case p.PreferredReadReplica >= 0:
				h.note("a preferred read replica", true)
			case len(batches) == 0:
				h.note("no room for a partition's first batch", at.offset < f.visibleEnd(at.partition) && at.maxBytes > 0)
			default:
				h.note("records from a follower", broker != at.leader)
				h.note("a batch above the limit of its fetch", len(p.RecordBatches) > int(at.maxBytes))
				h.note("a fetch that ends inside a batch", rest > 0)
				h.note("a fetch from a gap", batches[0].FirstOffset > at.offset)
				h.note("aborted records", len(abortedBatches(p)) > 0)
				at.offset = batches[len(batches)-1].end()
				moved = append(moved, *at)
			}
		}
	}
	return moved
}

// A session is a consumer with a fetch session. Its zero value has none yet.
type session struct {
	fetch  // with all its partitions
	broker int32
	moved  []position // since its last request
}

func (h *history) fetchInSession(s *session) {
	if s.sessionEpoch == 0 {
		*s = session{fetch: h.anyFetch(h.version(kmsg.Fetch, 7, newestFetch), 10), broker: pick[int32](h, 1, 1, 2)}
		s.sessionEpoch, s.moved = 0, slices.Clone(s.positions)
	}
	f := s.fetch
	f.positions = s.moved
	if s.sessionEpoch > 0 {
		h.varySession(s, &f)
	}
	kafka, quire := h.send(s.broker, f.build)
	alike := h.compare(s.broker, kafka, quire)
	r := responseOf[*kmsg.FetchResponse](kafka)
	s.moved = h.advance(&s.fetch, s.broker, r)
	for _, at := range s.moved {
		h.note("a partition got its turn in a session", f.find(at.topic, at.index) < 0)
	}
	s.sessionIDs = map[*client]int32{h.kafka: r.SessionID, h.quire: responseOf[*kmsg.FetchResponse](quire).SessionID}
	s.sessionEpoch++
	if !alike || r.SessionID == 0 || r.ErrorCode != 0 {
		h.closeSession(s, f)
	}
}

// closeSession frees the slot of a session. Once the slots are used up, it depends on the time who gets one.
func (h *history) closeSession(s *session, last fetch) {
	for _, ids := range []map[*client]int32{last.sessionIDs, s.sessionIDs} {
		h.send(s.broker, fetch{version: s.version, replica: -1, sessionIDs: ids, sessionEpoch: -1}.build)
	}
	s.sessionEpoch = 0
}

// varySession at times lets the next request add, move or forget a partition, or end the session.
func (h *history) varySession(s *session, next *fetch) {
	p := h.anyPartition()
	i := s.find(p.topic, p.index)
	switch n := h.IntN(50); {
	case n == 0:
		next.sessionEpoch += 2
	case n == 1:
		next.sessionEpoch = -1
	case n == 2:
		h.closeSession(s, *next)
	case n == 3:
		next.version = pick[int16](h, 12, 13) // with topic names, and with ids
	case n > 25 || next.find(p.topic, p.index) >= 0:
	case i < 0:
		s.positions = append(s.positions, h.anyPosition(p))
		next.positions = append(next.positions, s.positions[len(s.positions)-1])
	case n < 10:
		s.positions = slices.Delete(s.positions, i, i+1)
		next.forgotten = []*partition{p}
	default:
		s.positions[i] = h.anyPosition(p)
		next.positions = append(next.positions, s.positions[i])
	}
}
