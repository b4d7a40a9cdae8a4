package wire

import (
	"bytes"
	"context"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/security/tlsio"
	"github.com/quire-log/quire/internal/testing/must"
)

func socketOption(t *testing.T, c *Conn, level, option int) (value int) {
	must.Succeed(t, c.socket.Control(func(fd uintptr) { value = must.Get(unix.GetsockoptInt(int(fd), level, option)) }))
	return value
}

// keeps I10, I11
func TestAResponseIsPacedWhileThePoolIsFull(t *testing.T) {
	const copiedBytes = socketBytes + 2*tlsio.BatchMax
	content := bytes.Repeat([]byte("0123456"), 1<<20)
	handle := func(_ context.Context, req *Request) Response {
		var body Body
		body.AddRegion(vfs.Region{File: vfs.Bytes(content), Len: int64(len(content))})
		return Stream(req, &body, nil)
	}
	budget, req := memory.NewBudget(256<<20), metadata("t")
	s, address, _ := serve(t, []API{{Key: req.Key(), Max: req.Version, Handle: handle}}, Limits{Memory: budget})
	nc, others := dial(t, address), budget.Fetches.Claim()
	must.Succeed(t, nc.(*net.TCPConn).SetReadBuffer(256<<10))
	for _, step := range []struct {
		others, held int64
		unsentMax    int
		cut          bool
	}{
		{budget.Fetches.Share(), pacedBytes, pacedUnsentBytes, false},
		{budget.Limit(), pacedBytes, pacedUnsentBytes, true},
		{budget.Fetches.Share() - copiedBytes, copiedBytes, socketBytes, false},
		{0, socketBytes + pinnedBytes, socketBytes, false},
	} {
		others.Release()
		loan := budget.Fetches.Claim() // so that the other claim stays in the share
		loan.Set(budget.Fetches.Share())
		others.Set(step.others)
		loan.Release()

		sendBytes(t, nc, frame(req, 1))
		head := make([]byte, 1)
		must.Get(nc.Read(head))
		c := onlyConn(s)
		held, unsentMax := budget.Fetches.Stats().Used-step.others, socketOption(t, c, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT)
		if held != step.held || unsentMax != step.unsentMax {
			t.Errorf("%+v: the response holds %d bytes, with %d unsent", step, held, unsentMax)
		}
		spinUntil(t, "the verdict on a stalled client is right", func() bool {
			return hasQueuedBytes(c.socket) && c.starvesOthers(writing, time.Minute) == step.cut
		})
		if !bytes.HasSuffix(readFrame(t, io.MultiReader(bytes.NewReader(head), nc)), content) {
			t.Errorf("%+v: the response differs", step)
		}
		spinUntil(t, "all is acknowledged", func() bool { return !hasQueuedBytes(c.socket) })
	}
	must.Succeed(t, nc.Close())
	spinUntil(t, "the memory is released", func() bool { return budget.Fetches.Stats().Used == 0 })
}

func TestAFullPoolPacesNoNodeWhileMemoryIsFree(t *testing.T) {
	budget, large := memory.NewBudget(256<<20), largeFrame()
	consumers := budget.Fetches.Claim()
	consumers.GrowWithinShare(budget.Fetches.Share())
	for _, isNode := range []bool{false, true} {
		s, address, _ := serve(t, echoAPIs, Limits{Memory: budget, IsNode: func(*Request) bool { return isNode }})
		nc := dial(t, address)
		sendBytes(t, nc, large)
		readFrame(t, nc)
		if paced := socketOption(t, onlyConn(s), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT) == pacedUnsentBytes; paced == isNode {
			t.Errorf("from a node: %v, paced: %v", isNode, paced)
		}
	}
}

// keeps I11
func TestAnIdleClientThatHasItsResponseHoldsNoMemory(t *testing.T) {
	budget := memory.NewBudget(256 << 20)
	s, address, _ := serve(t, echoAPIs, Limits{Memory: budget})
	nc := dial(t, address)
	sendBytes(t, nc, largeFrame())
	readFrame(t, nc)
	spinUntil(t, "the memory is released", func() bool {
		onlyConn(s).inspect()
		return budget.Fetches.Stats().Used == 0
	})
}
