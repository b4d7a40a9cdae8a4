package api

import (
	"encoding/binary"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
)

func appendFetchHead(b []byte, version int16, code int16, session, throttleMs int32) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(throttleMs))
	if version >= fetchSessionsMin {
		b = binary.BigEndian.AppendUint16(b, uint16(code))
		b = binary.BigEndian.AppendUint32(b, uint32(session))
	}
	return b
}

// encodeEmpty writes a response without partitions.
func (s *fetchState) encodeEmpty(req *wire.Request, code int16, session, throttleMs int32) {
	s.body.NoteError(code)
	b := appendFetchHead(s.body.Buf, req.Version, code, session, throttleMs)
	b = wire.AppendArrayLen(b, 0, req.Flexible())
	s.body.Buf = wire.AppendNoTags(b, req.Flexible())
}

// encode writes the response: first the partitions that were read, then the refused ones. Adjacent partitions of a topic share
// one topic entry.
func (s *fetchState) encode(n *Node, req *wire.Request, img *metadata.Image, session int32) {
	for _, refused := range []bool{false, true} {
		for i := range s.parts {
			if p := &s.parts[i]; !p.silent && p.refused == refused {
				s.answers = append(s.answers, p)
			}
		}
	}
	topics := 0
	for i := range s.answers {
		if i == 0 || !s.answers[i].sameTopic(s.answers[i-1]) {
			topics++
		}
	}
	flexible, version := req.Flexible(), req.Version
	s.body.Buf = appendFetchHead(s.body.Buf, version, codeNone, session, 0)
	s.body.Buf = wire.AppendArrayLen(s.body.Buf, topics, flexible)
	var leaders leaderHints
	for rest := s.answers; len(rest) > 0; {
		count := 1
		for count < len(rest) && rest[count].sameTopic(rest[0]) {
			count++
		}
		if s.head.byIDs {
			s.body.Buf = append(s.body.Buf, rest[0].key.id[:]...)
		} else {
			s.body.Buf = wire.AppendString(s.body.Buf, rest[0].key.topic, flexible)
		}
		s.body.Buf = wire.AppendArrayLen(s.body.Buf, count, flexible)
		for _, p := range rest[:count] {
			s.encodePartition(p, req, img, &leaders)
		}
		s.body.Buf = wire.AppendNoTags(s.body.Buf, flexible)
		rest = rest[count:]
	}
	if flexible {
		s.body.Buf = leaders.appendNodes(s.body.Buf, n, img, req.Conn)
	}
}

func (p *fetchPart) sameTopic(q *fetchPart) bool {
	return p.key.topic == q.key.topic && p.key.id == q.key.id
}

// fetchStorageErrorMin is the first version of Fetch whose clients know KAFKA_STORAGE_ERROR. Older ones would stay with the broker.
const fetchStorageErrorMin = 6

// encodePartition writes one partition. Its records are never null, because several clients fail on that.
func (s *fetchState) encodePartition(p *fetchPart, req *wire.Request, img *metadata.Image, leaders *leaderHints) {
	r := &p.result
	flexible, version := req.Flexible(), req.Version
	code := r.code
	if code == codeKafkaStorageError && version < fetchStorageErrorMin {
		code = codeNotLeaderOrFollower
	}
	s.body.NoteError(code)
	b := s.body.Buf
	b = binary.BigEndian.AppendUint32(b, uint32(p.key.partition))
	b = binary.BigEndian.AppendUint16(b, uint16(code))
	b = binary.BigEndian.AppendUint64(b, uint64(r.HighWatermark))
	b = binary.BigEndian.AppendUint64(b, uint64(r.LastStable))
	if version >= 5 {
		b = binary.BigEndian.AppendUint64(b, uint64(r.LogStart))
	}
	if r.lists {
		b = wire.AppendArrayLen(b, len(r.Aborted), flexible)
		for _, a := range r.Aborted {
			b = binary.BigEndian.AppendUint64(b, uint64(a.ProducerID))
			b = binary.BigEndian.AppendUint64(b, uint64(a.FirstOffset))
			b = wire.AppendNoTags(b, flexible)
		}
	} else {
		b = wire.AppendNullArray(b, flexible)
	}
	if version >= fetchReplicaMin {
		readFrom := int32(-1)
		if r.Redirects {
			readFrom = r.ReadFrom
		}
		b = binary.BigEndian.AppendUint32(b, uint32(readFrom))
	}
	s.body.Buf = wire.AppendBytesLen(b, int(r.Data.Size), flexible)
	for _, region := range r.Data.Regions {
		s.body.AddRegion(region)
	}
	if !flexible {
		return
	}
	b = s.body.Buf
	switch {
	case r.Diverges:
		// Tag 0, DivergingEpoch: int32 epoch, int64 end offset, no tags.
		b = append(b, 1, 0, 13)
		b = binary.BigEndian.AppendUint32(b, uint32(r.DivergeEpoch))
		b = binary.BigEndian.AppendUint64(b, uint64(r.DivergeEnd))
		b = append(b, 0)
	case version >= fetchLeadersMin && (r.code == codeNotLeaderOrFollower || r.code == codeFencedLeaderEpoch):
		if r.Leader != nil {
			b = leaders.appendLeader(b, 1, r.Leader)
		} else {
			b = leaders.append(b, 1, img, s.head.topic(img, p.key), p.key.partition)
		}
	default:
		b = append(b, 0)
	}
	s.body.Buf = b
}
