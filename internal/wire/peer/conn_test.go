package peer

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// server answers ApiVersions with Metadata up to version 5, and each later request with the bytes of answer.
func server(dials *atomic.Int32, answer func(correlation []byte, version int16) []byte) *Dialer {
	return &Dialer{Dial: func(context.Context, string, string) (net.Conn, error) {
		dials.Add(1)
		client, conn := net.Pipe()
		go func() {
			defer conn.Close()
			for buf := make([]byte, 1024); ; {
				if _, err := conn.Read(buf); err != nil {
					return
				}
				out := frame(buf[8:12], &kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.Metadata.Int16(), MaxVersion: 5}}})
				if kmsg.Key(buf[5]) != kmsg.ApiVersions {
					out = answer(buf[8:12], int16(buf[7]))
				}
				if _, err := conn.Write(out); err != nil {
					return
				}
			}
		}()
		return client, nil
	}}
}

func frame(correlation []byte, resp kmsg.Response) []byte {
	return kbin.AppendBytes(nil, resp.AppendTo(slices.Clone(correlation)))
}

// keeps I2
func TestPoolNegotiatesAndReuses(t *testing.T) {
	var dials atomic.Int32
	p := NewPool(server(&dials, func(correlation []byte, version int16) []byte {
		return frame(correlation, &kmsg.MetadataResponse{Version: version, ControllerID: int32(version)})
	}))
	defer p.Close()
	for range 3 {
		if resp, err := p.Request(t.Context(), "a", kmsg.NewPtrMetadataRequest()); err != nil || resp.(*kmsg.MetadataResponse).ControllerID != 5 {
			t.Fatalf("%+v, %v", resp, err)
		}
	}
	if _, err := p.Request(t.Context(), "a", kmsg.NewPtrFetchRequest()); err == nil || !strings.Contains(err.Error(), "does not serve Fetch") || dials.Load() != 1 {
		t.Errorf("%v after %d dials", err, dials.Load())
	}
}

// keeps I3
func TestBadResponseEndsItsConnection(t *testing.T) {
	for want, answer := range map[string][]byte{
		"invalid response length": {0xff, 0, 0, 0},
		"correlation id":          frame([]byte{0, 0, 0, 9}, &kmsg.MetadataResponse{}),
		"deadline exceeded":       {0x7f, 0xff, 0xff, 0xff, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var dials atomic.Int32
			p := NewPool(server(&dials, func([]byte, int16) []byte { return answer }))
			defer p.Close()
			for i := range int32(2) {
				if _, err := p.Request(t.Context(), "a", kmsg.NewPtrMetadataRequest()); err == nil || !strings.Contains(err.Error(), want) || dials.Load() != i+1 {
					t.Errorf("%v after %d dials, want %q", err, dials.Load(), want)
				}
			}
		})
	}
}

func TestPoolReplacesDeadIdleConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(server(new(atomic.Int32), func(correlation []byte, version int16) []byte {
			return frame(correlation, &kmsg.MetadataResponse{Version: version})
		}))
		defer p.Close()
		for range 2 {
			if _, err := p.Request(t.Context(), "a", kmsg.NewPtrMetadataRequest()); err != nil {
				t.Fatal(err)
			}
			p.hosts[Target{AnyNode, "a"}].idle[0].Close()
			time.Sleep(time.Second)
		}
	})
}
