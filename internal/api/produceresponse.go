package api

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/wire"
)

// pipelinedEntriesMax is the most topics and partitions of a request that waits in its connection's pipeline. A larger one
// blocks the connection, which bounds the pipeline's memory.
const pipelinedEntriesMax = 4096

// leaderWaitMin is the least time for which a write with acks=1 waits for its fsync. As in Kafka, the request's timeout is meant for
// followers: the record is already in the log, and a retry would store it again. Clients have given up by this time.
const leaderWaitMin = 5 * time.Minute

// respondWhenCommitted responds to acks=all once the followers have the batches, and to acks=1 once the leader has fsynced them.
func (s *produceState) respondWhenCommitted(ctx context.Context, n *Node, req *wire.Request, timeout time.Duration) wire.Response {
	if s.leaderOnly {
		timeout = max(timeout, leaderWaitMin)
	}
	conn, deadline := req.Conn, time.Now().Add(timeout)
	wait := func(ctx context.Context) wire.Response {
		if err := s.await(ctx, deadline); err != nil {
			s.free()
			return wire.Close(err)
		}
		return s.respond(n, conn)
	}
	if len(s.topics)+len(s.results) > pipelinedEntriesMax {
		req.Waits()
		return wait(ctx)
	}
	for i := range s.topics {
		s.topics[i].name = strings.Clone(s.topics[i].name) // it was a view of the request
	}
	return wire.Deferred(wait)
}

// settle updates the partitions that wait for the high watermark or an fsync, and reports whether none is left.
func (s *produceState) settle() bool {
	done := true
	for i := range s.results {
		r := &s.results[i]
		if !r.ack.Pending() {
			continue
		}
		switch due, err := r.ack.Due(); {
		case due:
			r.ack = replica.Ack{}
		case err != nil:
			r.fail(ErrorCode(err))
		default:
			done = false
		}
	}
	return done
}

func (r *produced) fail(code int16) {
	index, partition := r.index, r.partition
	*r = failed(code)
	r.index, r.partition = index, partition
}

// await waits until all partitions are settled or have timed out. The error is ctx's.
func (s *produceState) await(ctx context.Context, deadline time.Time) error {
	if s.settle() {
		return nil
	}
	waiter, timer := replica.NewWaiter(), time.NewTimer(time.Until(deadline))
	defer waiter.Stop()
	defer timer.Stop()
	for i := range s.results {
		if r := &s.results[i]; r.ack.Pending() {
			r.ack.Watch(waiter)
		}
	}
	for !s.settle() {
		select {
		case <-waiter.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-timer.C:
			for i := range s.results {
				if r := &s.results[i]; r.ack.Pending() {
					r.fail(codeRequestTimedOut)
				}
			}
		}
	}
	return nil
}

// respond encodes the response. Leader hints come from the newest image, because leadership may have moved during the wait.
func (s *produceState) respond(n *Node, conn *wire.Conn) wire.Response {
	flexible, img := s.flexible, n.Image()
	b := s.body.Buf
	b = wire.AppendArrayLen(b, len(s.topics), flexible)
	results := s.results
	var leaders leaderHints
	for _, t := range s.topics {
		if s.version >= produceTopicIDsMin {
			b = append(b, t.id[:]...)
		} else {
			b = wire.AppendString(b, t.name, flexible)
		}
		b = wire.AppendArrayLen(b, t.partitions, flexible)
		for range t.partitions {
			r := &results[0]
			results = results[1:]
			s.body.NoteError(r.code)
			b = binary.BigEndian.AppendUint32(b, uint32(r.index))
			b = binary.BigEndian.AppendUint16(b, uint16(r.code))
			b = binary.BigEndian.AppendUint64(b, uint64(r.base))
			b = binary.BigEndian.AppendUint64(b, uint64(r.time))
			if s.version >= 5 {
				b = binary.BigEndian.AppendUint64(b, uint64(r.logStart))
			}
			if s.version >= produceErrorsMin {
				b = appendRecordErrors(b, r.err, flexible)
			}
			if !flexible {
				continue
			}
			switch {
			case s.version < produceLeadersMin || r.code != codeNotLeaderOrFollower:
				b = append(b, 0)
			case r.partition != nil && !r.partition.Gone(): // a replica learns of a new leader before the image is published
				b = leaders.appendLeader(b, 0, r.partition.KnownLeader())
			default:
				b = leaders.append(b, 0, img, cmp.Or(img.TopicByID(t.id), img.Topic(t.name)), r.index)
			}
		}
		b = wire.AppendNoTags(b, flexible)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(s.throttleMs))
	if flexible {
		b = leaders.appendNodes(b, n, img, conn)
	}
	s.body.Buf = b
	return wire.Stream(nil, &s.body, s.free)
}

// appendRecordErrors appends the invalid records of a batch and the error message. Other errors have no message.
func appendRecordErrors(b []byte, err error, flexible bool) []byte {
	if unavailable, ok := errors.AsType[*schemaregistry.UnavailableError](err); ok {
		return wire.AppendString(wire.AppendArrayLen(b, 0, flexible), unavailable.Error(), flexible)
	}
	if readOnly, ok := errors.AsType[*replica.ReadOnlyError](err); ok {
		return wire.AppendString(wire.AppendArrayLen(b, 0, flexible), readOnly.Error(), flexible)
	}
	var invalid *record.InvalidError
	if err == nil || !errors.As(err, &invalid) || len(invalid.Records) == 0 {
		b = wire.AppendArrayLen(b, 0, flexible)
		return wire.AppendNullableString(b, "", true, flexible)
	}
	b = wire.AppendArrayLen(b, len(invalid.Records), flexible)
	for _, e := range invalid.Records {
		b = binary.BigEndian.AppendUint32(b, uint32(e.Index))
		b = wire.AppendNullableString(b, e.Message, e.Message == "", flexible)
		b = wire.AppendNoTags(b, flexible)
	}
	return wire.AppendString(b, invalid.Message, flexible)
}
