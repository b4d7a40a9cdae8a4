package peer

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// serveAsBroker answers ApiVersions v5 with one code, and each Heartbeat with another.
func serveAsBroker(conn net.Conn, identity, heartbeat int16) {
	defer conn.Close()
	for buf := make([]byte, 1024); ; {
		if _, err := conn.Read(buf); err != nil {
			return
		}
		versions := kmsg.NewPtrApiVersionsResponse()
		versions.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.Produce.Int16()}, {ApiKey: kmsg.Heartbeat.Int16()}}
		var resp kmsg.Response = versions
		if kmsg.Key(buf[5]) == kmsg.Heartbeat {
			resp = &kmsg.HeartbeatResponse{ErrorCode: heartbeat}
		} else if buf[7] == identityVersion {
			if versions.ErrorCode = identity; identity != kerr.UnsupportedVersion.Code {
				versions.Version = identityVersion
			}
		}
		if _, err := conn.Write(frame(buf[8:12], resp)); err != nil {
			return
		}
	}
}

// keeps I6
func TestAPoolKeepsNoConnectionToAnotherNode(t *testing.T) {
	for name, test := range map[string]struct {
		identity, heartbeat int16
		err                 error
		dials               int
	}{
		"it denies the ids":                {identity: kerr.RebootstrapRequired.Code, err: ErrWrongNode, dials: 6},
		"it confirms the ids, and refuses": {heartbeat: kerr.NotCoordinator.Code, dials: 1},
		"it cannot check, and serves":      {identity: kerr.UnsupportedVersion.Code, dials: 1},
		"it cannot check, and refuses":     {identity: kerr.UnsupportedVersion.Code, heartbeat: kerr.NotCoordinator.Code, dials: 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			dials := 0
			p := NewPool(&Dialer{ClusterID: "c", Dial: func(context.Context, string, string) (net.Conn, error) {
				dials++
				near, far := net.Pipe()
				go serveAsBroker(far, test.identity, test.heartbeat)
				return near, nil
			}})
			defer p.Close()
			for range 6 {
				if _, err := p.RequestTo(t.Context(), Target{1, "a"}, kmsg.NewPtrHeartbeatRequest()); !errors.Is(err, test.err) {
					t.Errorf("%s: got %v, want %v", name, err, test.err)
				}
				time.Sleep(time.Second)
			}
			if dials != test.dials {
				t.Errorf("%s: %d dials, want %d", name, dials, test.dials)
			}
		})
	}
}
