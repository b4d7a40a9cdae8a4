package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// OffsetCommit, versions 2-10. offsets.Store.Commit describes the versions. It is the most frequent request to a coordinator, so
// it is decoded by hand, and its memory is pooled.

// A commitCall is the state of one OffsetCommit in progress.
type commitCall struct {
	coordinator.OffsetCommit
	notes   []string                                 // the strings that the nullable fields of Request point to
	parts   []kmsg.OffsetCommitRequestTopicPartition // the backing array for the partitions of all topics in Request
	release func()
}

// takeCommitCall returns a commitCall from the pool. Its release function puts it back.
func (h *Groups) takeCommitCall() *commitCall {
	if c, _ := h.commitCalls.Get().(*commitCall); c != nil {
		return c
	}
	c := new(commitCall)
	c.release = func() {
		c.Reset()
		clear(c.notes)
		clear(c.parts)
		c.notes, c.parts = c.notes[:0], c.parts[:0]
		h.commitCalls.Put(c)
	}
	return c
}

// commitWalkedMax bounds the size of requests that are decoded by hand, and so the memory that a pooled commitCall keeps.
const commitWalkedMax = 16 << 10

func (h *Groups) handleOffsetCommit(_ context.Context, req *wire.Request) wire.Response {
	c := h.takeCommitCall()
	release := c.release
	walked := false
	if err := panics.Contain(func() error { walked = len(req.Body) <= commitWalkedMax && c.walk(req); return nil }); err != nil {
		return wire.Close(err)
	}
	if !walked {
		release = nil // not pooled, because the next request cannot reuse what kmsg allocates
		c.Request = kmsg.OffsetCommitRequest{}
		if err := req.Decode(&c.Request); err != nil {
			return wire.Close(err)
		}
	}
	if denied := h.removeDenied(req, &c.Request); denied != nil {
		if len(c.Request.Topics) > 0 {
			h.commitOffsets(c)
			denied.Topics = append(denied.Topics, c.Response.Topics...)
		}
		return wire.ReplyThen(denied, release)
	}
	h.commitOffsets(c)
	c.Response.ThrottleMillis = 0
	return wire.ReplyThen(&c.Response, release)
}

// commitOffsets refuses the late commit of a mirror, which would move a group back after its topics were promoted.
func (h *Groups) commitOffsets(c *commitCall) {
	late := false
	c.Request.UnknownTags.Each(func(tag uint32, state []byte) {
		img := h.Image()
		differs := func(t kmsg.OffsetCommitRequestTopic) bool {
			return string(img.Mirror(img.Topic(t.Topic)).State) != string(state)
		}
		late = late || (tag == private.MirrorStateTag && slices.ContainsFunc(c.Request.Topics, differs))
	})
	if late {
		c.Refuse(codeFencedLeaderEpoch)
	} else {
		h.Coordinator.OffsetCommit(&c.OffsetCommit)
	}
}

// walk decodes a request into views of its buffer. If it returns false, the caller lets kmsg decode it or report the error.
func (c *commitCall) walk(req *wire.Request) bool {
	r, m := req.Reader(), &c.Request
	nullable := func() *string {
		s, ok := r.NullableString()
		if !ok {
			return nil
		}
		c.notes = append(c.notes, s)
		return &c.notes[len(c.notes)-1] // still valid after notes grows, since it points into the old array
	}
	m.Version, m.RetentionTimeMillis = req.Version, -1
	m.Group = r.String()
	m.Generation = r.Int32()
	m.MemberID = r.String()
	m.InstanceID = nil
	if req.Version >= 7 {
		m.InstanceID = nullable()
	}
	if req.Version <= 4 {
		m.RetentionTimeMillis = r.Int64()
	}
	topicMin, partitionMin := 6, 14 // empty name, no partitions; partition, offset, no metadata
	switch {
	case req.Version >= 10:
		topicMin, partitionMin = 18, 18 // id
	case req.Version >= 8:
		topicMin, partitionMin = 3, 18
	case req.Version >= 6:
		partitionMin = 18 // leader epoch
	}
	topics := r.ArrayLen(topicMin)
	m.Topics = slices.Grow(m.Topics[:0], topics)[:topics]
	for i := range m.Topics {
		t := &m.Topics[i]
		t.Topic, t.TopicID = "", [16]byte{}
		if req.Version >= 10 {
			t.TopicID = r.UUID()
		} else {
			t.Topic = r.String()
		}
		partitions := r.ArrayLen(partitionMin)
		from := len(c.parts)
		c.parts = slices.Grow(c.parts, partitions)[:from+partitions] // earlier topics keep the old array if this grows
		t.Partitions = c.parts[from:]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			*p = kmsg.NewOffsetCommitRequestTopicPartition()
			p.Partition, p.Offset = r.Int32(), r.Int64()
			if req.Version >= 6 {
				p.LeaderEpoch = r.Int32()
			}
			p.Metadata = nullable()
			r.Tags(nil)
		}
		r.Tags(nil)
	}
	fromMirror := false
	r.Tags(func(tag uint32, _ []byte) { fromMirror = fromMirror || tag == private.MirrorStateTag })
	return r.Err() == nil && !fromMirror
}

// removeDenied takes the topics that the client may not commit out of r, and returns the response for them. It is nil if all is allowed.
func (h *Groups) removeDenied(req *wire.Request, r *kmsg.OffsetCommitRequest) *kmsg.OffsetCommitResponse {
	readsGroup := mayUseGroup(req, r.Group)
	if req.Authorizer == nil {
		return nil
	}
	var denied []kmsg.OffsetCommitResponseTopic
	img := h.Image()
	r.Topics = slices.DeleteFunc(r.Topics, func(t kmsg.OffsetCommitRequestTopic) bool {
		code := codeGroupAuthorization
		if readsGroup {
			code = topicDenial(req, img, acl.Read, r.Version >= 10, t.Topic, t.TopicID)
		}
		if code == codeNone {
			return false
		}
		rt := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			rt.Partitions = append(rt.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
		}
		denied = append(denied, rt)
		return true
	})
	if readsGroup && denied == nil {
		return nil
	}
	return &kmsg.OffsetCommitResponse{Version: r.Version, Topics: denied}
}
