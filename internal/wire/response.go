package wire

import (
	"context"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
)

// A Response is a handler's result. It comes from Reply, ReplyThen, Stream, NoResponse, Close, Fail, Later or Deferred.
type Response struct {
	kind    responseKind
	message kmsg.Response
	body    *Body
	release func()
	reason  error
	later   *later
	wait    func(context.Context) Response
}

type responseKind int8

const (
	kindNone responseKind = iota
	kindReply
	kindStream
	kindClose
	kindFail
	kindLater
	kindDeferred
)

// Reply responds with a message, encoded at its version. The header of ApiVersions always has version 0.
func Reply(m kmsg.Response) Response { return Response{kind: kindReply, message: m} }

// ReplyThen is Reply, and release, if not nil, is called once, when the message is encoded or the connection is gone.
func ReplyThen(m kmsg.Response, release func()) Response {
	return Response{kind: kindReply, message: m, release: release}
}

// Stream responds with a hand-encoded body of bytes and file regions. release, if not nil, is called once, when all is
// sent or the connection is gone.
func Stream(req *Request, b *Body, release func()) Response {
	return Response{kind: kindStream, body: b, release: release}
}

// NoResponse sends nothing, as for acks=0. Close closes the connection and logs the reason.
func NoResponse() Response        { return Response{} }
func Close(reason error) Response { return Response{kind: kindClose, reason: reason} }

// Fail responds with a message after the delay for a failed authentication, and then closes the connection.
func Fail(m kmsg.Response, reason error) Response {
	return Response{kind: kindFail, message: m, reason: reason}
}

// Later responds with the result of answer, which must not be another Later. answer is called with true once done is
// ready, or with false if the handler's context ends first.
//
// It is for handlers that wait for other clients. The wait runs on a fresh goroutine with a minimal stack, so thousands
// of connections can wait cheaply. The handler must call Request.Keep.
func Later(done <-chan struct{}, answer func(done bool) Response) Response {
	return Response{kind: kindLater, later: &later{done, answer}}
}

// A later holds the arguments of Later.
type later struct {
	done   <-chan struct{}
	answer func(done bool) Response
}

// Pending reports whether the response is a Later or is Deferred.
func (r Response) Pending() bool { return r.later != nil || r.wait != nil }

// After applies f to the response. For a pending response, it does so when that is ready.
func (r Response) After(f func(Response) Response) Response {
	if l := r.later; l != nil {
		return Later(l.done, func(done bool) Response { return f(l.answer(done)) })
	}
	if wait := r.wait; wait != nil {
		return Deferred(func(ctx context.Context) Response { return f(wait(ctx)) })
	}
	return f(r)
}

// Await waits for a pending response. It is for callers without a connection.
func (r Response) Await(ctx context.Context) Response {
	if l := r.later; l != nil {
		return l.answer(l.await(ctx))
	}
	if r.wait != nil {
		return r.wait(ctx)
	}
	return r
}

// await prefers an answer to the end of ctx. A stopping node first answers, and then ends ctx, so both may be ready.
func (l *later) await(ctx context.Context) bool {
	select {
	case <-l.done:
		return true
	case <-ctx.Done():
	}
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// Message returns the message of a Reply, and Body the body of a Stream. Both are nil for other responses.
func (r Response) Message() kmsg.Response { return r.message }
func (r Response) Body() *Body            { return r.body }

// Closes reports whether the response closes the connection, and why.
func (r Response) Closes() (reason error, closes bool) {
	return r.reason, r.kind == kindClose || r.kind == kindFail
}

// Done releases a response that is not sent.
func (r Response) Done() { r.done() }

// done calls release once.
func (r *Response) done() {
	if f := r.release; f != nil {
		r.release = nil
		f()
	}
}

// A Body collects the bytes and file regions of a response. The zero Body is empty.
type Body struct {
	// Buf holds the bytes, which callers append. A region is sent at the length that Buf had when it was added.
	Buf       []byte
	regions   []placed
	size      int64 // of the regions
	heapBytes int64 // of those that refer to memory
	errors    []int16
}

// A placed region follows Buf[:at] and the regions before it.
type placed struct {
	at     int
	region vfs.Region
}

// AddRegion appends a region of a file.
func (b *Body) AddRegion(r vfs.Region) {
	if r.Len <= 0 {
		return
	}
	b.regions = append(b.regions, placed{len(b.Buf), r})
	b.size += r.Len
	b.heapBytes += r.HeapBytes()
}

// Len is the size of all pieces in bytes.
func (b *Body) Len() int64 { return int64(len(b.Buf)) + b.size }

// Reset makes b empty and keeps its memory.
func (b *Body) Reset() {
	clear(b.regions)
	b.heapBytes = 0
	b.Buf, b.regions, b.size, b.errors = b.Buf[:0], b.regions[:0], 0, b.errors[:0]
}

// apiVersionsKey is the one API whose responses always have header v0, so that any client can read them.
const apiVersionsKey = 18

// appendResponseHeader appends the correlation id, and in header v1 an empty tag section.
func appendResponseHeader(dst []byte, correlationID int32, key int16, flexible bool) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(correlationID))
	if flexible && key != apiVersionsKey {
		dst = append(dst, 0)
	}
	return dst
}

// appendUnsupportedApiVersions encodes the response to an unsupported version of ApiVersions. It is a v0 body with
// UNSUPPORTED_VERSION and the versions of that one API, from which the client chooses again.
func appendUnsupportedApiVersions(dst []byte, a *API) []byte {
	dst = binary.BigEndian.AppendUint16(dst, 35)
	dst = binary.BigEndian.AppendUint32(dst, 1)
	dst = binary.BigEndian.AppendUint16(dst, apiVersionsKey)
	dst = binary.BigEndian.AppendUint16(dst, uint16(a.Min))
	return binary.BigEndian.AppendUint16(dst, uint16(a.Max))
}
