package offsets

import (
	"encoding/binary"
	"math"
	"slices"
	"time"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A Commit is an OffsetCommit in progress. The zero value is ready. Once it is answered, it can be reused for the next one.
type Commit struct {
	Request  kmsg.OffsetCommitRequest
	Response kmsg.OffsetCommitResponse // passed to reply

	parts []kmsg.OffsetCommitResponseTopicPartition // the backing array for the partitions of all topics in Response
	w     offsetWriter

	store *Store
	now   time.Time
	reply func(*kmsg.OffsetCommitResponse)
	then  func(error) // c.finish, bound once to avoid an allocation per commit
}

// Commit stores a group's offsets, for OffsetCommit v2-10. v2-4 may have a retention time, v7 adds static members, v9 members of
// consumer groups, and v10 names topics by id. A partition that does not exist, or whose metadata is too long, gets its own
// error. If the member may not commit, all other partitions fail.
func (s *Store) Commit(now time.Time, c *Commit, may core.Permission, reply func(*kmsg.OffsetCommitResponse)) core.Effect {
	req := &c.Request
	v := kmeta.OffsetCommitValue{CommitTimestamp: now.UnixMilli(), ExpireTimestamp: -1}
	version := int16(4)
	if req.RetentionTimeMillis >= 0 {
		version, v.ExpireTimestamp = 1, expireAt(now, req.RetentionTimeMillis)
	}
	n := 0
	for i := range req.Topics {
		n += len(req.Topics[i].Partitions)
	}
	c.begin(s, now, n, reply)
	parts := c.parts
	for i := range req.Topics {
		rt := &req.Topics[i]
		t, code := c.w.topic(rt.Topic, rt.TopicID, req.Version >= 10)
		out := &c.Response.Topics[i]
		out.Topic, out.TopicID = rt.Topic, rt.TopicID
		out.Partitions, parts = parts[:len(rt.Partitions):len(rt.Partitions)], parts[len(rt.Partitions):]
		for j := range rt.Partitions {
			rp := &rt.Partitions[j]
			out.Partitions[j].Partition = rp.Partition
			code := code
			if code == 0 {
				code = s.checkPartition(t, rp.Partition, rp.Metadata)
			}
			if code == 0 {
				code = may.CodeFor(t, rp.Partition)
			}
			out.Partitions[j].ErrorCode = code
			if code != 0 {
				continue
			}
			v.Offset = rp.Offset
			v.LeaderEpoch = rp.LeaderEpoch
			v.Metadata = core.Text(rp.Metadata)
			v.TopicID = t.ID
			c.w.add(t.Name, rp.Partition, &v, version)
		}
	}
	return core.Effect{Records: c.w.recs, Then: c.then}
}

// begin makes room for n partitions.
func (c *Commit) begin(s *Store, now time.Time, n int, reply func(*kmsg.OffsetCommitResponse)) {
	topics := len(c.Request.Topics)
	c.Response.Version = c.Request.Version
	c.Response.Topics = slices.Grow(c.Response.Topics[:0], topics)[:topics]
	c.parts = slices.Grow(c.parts[:0], n)[:n]
	c.w = offsetWriter{group: c.Request.Group, image: s.Image(), parts: n, buf: c.w.buf[:0], recs: slices.Grow(c.w.recs[:0], n)}
	c.store = s
	c.now = now
	c.reply = reply
	if c.then == nil {
		c.then = c.finish
	}
}

func (c *Commit) finish(err error) {
	if err != nil {
		failCommit(&c.Response, core.CodeOf(err))
	} else if len(c.w.recs) > 0 {
		c.store.Watch(c.Request.Group, c.now)
	}
	c.reply(&c.Response)
}

// Refuse fills Response with one error code for every partition of Request.
func (c *Commit) Refuse(code int16) {
	c.Response = kmsg.OffsetCommitResponse{
		Version: c.Request.Version, Topics: make([]kmsg.OffsetCommitResponseTopic, len(c.Request.Topics)),
	}
	for i := range c.Request.Topics {
		rt, out := &c.Request.Topics[i], &c.Response.Topics[i]
		out.Topic, out.TopicID = rt.Topic, rt.TopicID
		for j := range rt.Partitions {
			out.Partitions = append(out.Partitions,
				kmsg.OffsetCommitResponseTopicPartition{Partition: rt.Partitions[j].Partition, ErrorCode: code})
		}
	}
}

// commitKeptMax bounds the bytes of records whose memory is kept for the next commit.
const commitKeptMax = 64 << 10

// Reset drops all references to the request, and keeps the Commit's own buffers for reuse, except a record buffer above
// commitKeptMax. The partitions of Request belong to the caller.
func (c *Commit) Reset() {
	clear(c.Request.Topics)
	clear(c.Response.Topics)
	clear(c.w.recs)
	*c = Commit{
		Request:  kmsg.OffsetCommitRequest{Topics: c.Request.Topics[:0]},
		Response: kmsg.OffsetCommitResponse{Topics: c.Response.Topics[:0]},
		parts:    c.parts[:0], w: offsetWriter{buf: c.w.buf[:0], recs: c.w.recs[:0]}, then: c.then,
	}
	if cap(c.w.buf) > commitKeptMax {
		c.w.buf = nil
	}
}

// failCommit sets code for every partition that has no error yet.
func failCommit(resp *kmsg.OffsetCommitResponse, code int16) {
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			if p := &resp.Topics[i].Partitions[j]; p.ErrorCode == 0 {
				p.ErrorCode = code
			}
		}
	}
}

// TxnCommit stores offsets that take effect if their transaction commits, for TxnOffsetCommit v0-6. v3 names the member.
// The caller has verified the transaction with its coordinator. The offsets carry the topic id, so that they never apply to a
// recreated topic.
func (s *Store) TxnCommit(
	now time.Time, req *kmsg.TxnOffsetCommitRequest, may core.Permission, reply func(*kmsg.TxnOffsetCommitResponse),
) core.Effect {
	resp := &kmsg.TxnOffsetCommitResponse{Version: req.Version, Topics: make([]kmsg.TxnOffsetCommitResponseTopic, len(req.Topics))}
	w := offsetWriter{group: req.Group, image: s.Image()}
	for i := range req.Topics {
		w.parts += len(req.Topics[i].Partitions)
	}
	v := kmeta.OffsetCommitValue{CommitTimestamp: now.UnixMilli(), ExpireTimestamp: -1}
	for i := range req.Topics {
		rt := &req.Topics[i]
		t, code := w.topic(rt.Topic, rt.TopicID, req.Version >= 6)
		out := &resp.Topics[i]
		out.Topic, out.TopicID = rt.Topic, rt.TopicID
		out.Partitions = make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(rt.Partitions))
		for j := range rt.Partitions {
			rp := &rt.Partitions[j]
			out.Partitions[j].Partition = rp.Partition
			code := code
			if code == 0 {
				code = s.checkPartition(t, rp.Partition, rp.Metadata)
			}
			if code == 0 {
				code = may.CodeFor(t, rp.Partition)
			}
			out.Partitions[j].ErrorCode = code
			if code != 0 {
				continue
			}
			v.Offset = rp.Offset
			v.LeaderEpoch = rp.LeaderEpoch
			v.Metadata = core.Text(rp.Metadata)
			v.TopicID = t.ID
			w.add(t.Name, rp.Partition, &v, 4)
		}
	}
	if len(w.recs) == 0 {
		return core.Effect{Then: func(error) { reply(resp) }}
	}
	return core.Effect{Records: w.recs, Producer: &core.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}, Then: func(err error) {
		if code := core.CodeOf(err); code != 0 {
			for i := range resp.Topics {
				for j := range resp.Topics[i].Partitions {
					if p := &resp.Topics[i].Partitions[j]; p.ErrorCode == 0 {
						p.ErrorCode = code
					}
				}
			}
		} else {
			s.Watch(req.Group, now)
		}
		reply(resp)
	}}
}

func (s *Store) checkPartition(t *metadata.Topic, partition int32, note *string) int16 {
	switch {
	case partition < 0 || int(partition) >= len(t.Partitions):
		return kerr.UnknownTopicOrPartition.Code
	case note != nil && isLonger(*note, s.config.MaxMetadataBytes):
		return kerr.OffsetMetadataTooLarge.Code
	}
	return 0
}

// isLonger reports whether a text has more than limit UTF-16 code units, which is how Kafka applies offset.metadata.max.bytes.
func isLonger(text string, limit int) bool {
	if len(text) <= limit {
		return false
	}
	for _, r := range text {
		if limit -= utf16.RuneLen(r); limit < 0 {
			break
		}
	}
	return limit < 0
}

// expireAt returns now plus ms in Unix milliseconds, capped at math.MaxInt64.
func expireAt(now time.Time, ms int64) int64 {
	if at := now.UnixMilli(); ms <= math.MaxInt64-at {
		return at + ms
	}
	return math.MaxInt64
}

// An offsetWriter encodes the records of one commit, into a single buffer if they are few. It estimates the size of the remaining
// records from the current one, and caps the estimate, because one large record says little about many others.
type offsetWriter struct {
	group string
	image *metadata.Image
	parts int // the maximum number of records
	buf   []byte
	recs  []core.Record
}

func (w *offsetWriter) topic(name string, id kmeta.UUID, byID bool) (*metadata.Topic, int16) {
	if byID {
		if t := w.image.TopicByID(id); t != nil {
			return t, 0
		}
		return nil, kerr.UnknownTopicID.Code
	}
	if t := w.image.Topic(name); t != nil {
		return t, 0
	}
	return nil, kerr.UnknownTopicOrPartition.Code
}

const offsetCommitType = 1

func (w *offsetWriter) add(topic string, partition int32, v *kmeta.OffsetCommitValue, version int16) {
	size := len(w.group) + len(topic) + len(v.Metadata) + 64 // the other fields take less than 64 bytes
	if cap(w.buf)-len(w.buf) < size {
		w.buf = make([]byte, 0, max(size, min(size*(w.parts-len(w.recs)), commitKeptMax)))
	}
	start := len(w.buf)
	k := kmeta.OffsetCommitKey{Group: w.group, Topic: topic, Partition: partition}
	w.buf = k.AppendBody(binary.BigEndian.AppendUint16(w.buf, offsetCommitType))
	key := w.buf[start:len(w.buf):len(w.buf)]
	start = len(w.buf)
	w.buf = v.AppendBody(binary.BigEndian.AppendUint16(w.buf, uint16(version)), version)
	w.recs = append(w.recs, core.Record{Key: key, Value: w.buf[start:len(w.buf):len(w.buf)]})
}
