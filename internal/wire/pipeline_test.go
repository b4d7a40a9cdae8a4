package wire

import (
	"context"
	"encoding/binary"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Requests are handled while earlier responses wait, up to the limit, and all responses keep their order.
func TestPipeline(t *testing.T) {
	const requests = 3 * pipelineMax
	var handled, released atomic.Int32
	full := make(chan struct{})
	produce := func(_ context.Context, req *Request) Response {
		n := handled.Add(1)
		if waiting := n - released.Load(); waiting > pipelineMax {
			t.Errorf("%d responses are pending", waiting)
		}
		if n == pipelineMax {
			close(full)
		}
		resp := Stream(req, &Body{Buf: []byte{1}}, func() { released.Add(1) })
		if n > 2*pipelineMax && n%5 == 0 {
			return resp
		}
		return Deferred(func(context.Context) Response { <-full; return resp })
	}
	other := func(ctx context.Context, req *Request) Response {
		if n := released.Load(); n != requests {
			t.Errorf("Metadata is handled after %d of %d responses", n, requests)
		}
		return echo(ctx, req)
	}
	_, address, _ := serve(t, []API{{Key: 0, Handle: produce, Quick: true, Pipelined: true}, {Key: 3, Max: 13, Handle: other, Quick: true}}, Limits{})
	nc := dial(t, address)
	for i := range int32(requests) {
		nc.Write(frame(kmsg.NewPtrProduceRequest(), i))
	}
	nc.Write(frame(metadata("t"), requests))
	for want := range uint32(requests + 1) {
		if got := binary.BigEndian.Uint32(readFrame(t, nc)); got != want {
			t.Fatalf("response %d, want %d", got, want)
		}
	}
}

// No response follows one that failed, and all are released.
func TestPipelineFailure(t *testing.T) {
	queued, released := make(chan struct{}), make(chan struct{})
	_, address, _ := serve(t, []API{{Key: 0, Pipelined: true, Handle: func(_ context.Context, req *Request) Response {
		if req.CorrelationID == 0 {
			return Deferred(func(context.Context) Response { <-queued; return Close(errors.New("test")) })
		}
		close(queued)
		return Deferred(func(context.Context) Response { return Stream(nil, &Body{}, func() { close(released) }) })
	}}}, Limits{})
	nc := dial(t, address)
	nc.Write(append(frame(kmsg.NewPtrProduceRequest(), 0), frame(kmsg.NewPtrProduceRequest(), 1)...))
	wantClosed(t, nc, "after a failure")
	<-released
}
