package wire

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/security/acl"
)

// A LocalClient sends requests to a server in this process, under the ACLs and quotas of a session.
type LocalClient struct {
	Server  *Server
	Session acl.Session
}

// EncodeLocal gives a request the highest version that this server has, and returns its body.
func (s *Server) EncodeLocal(m kmsg.Request) ([]byte, error) {
	api := s.apis[m.Key()]
	if api == nil {
		return nil, fmt.Errorf("this node does not serve %s", kmsg.NameForKey(m.Key()))
	}
	m.SetVersion(min(api.Max, m.MaxVersion()))
	return Encode(m)
}

// RunLocal runs the handler of a request that has no connection, and returns the body of its response.
func (s *Server) RunLocal(ctx context.Context, session acl.Session, key, version int16, body []byte) ([]byte, error) {
	defer panics.EndProcess() // the caller may be a handler of net/http. keeps I3
	api := s.apis[key]
	if api == nil || version < api.Min || version > api.Max {
		return nil, fmt.Errorf("this node does not serve version %d of %s", version, kmsg.NameForKey(key))
	}
	req := NewRequest(key, version, &session.ClientID, body)
	req.OnBehalfOf(session.Principal, session.Host)
	return api.Handle(ctx, req).Await(ctx).encode()
}

// Request runs the handler at the highest common version, and waits out the throttle time of its response.
func (c LocalClient) Request(ctx context.Context, m kmsg.Request) (kmsg.Response, error) {
	body, err := c.Server.EncodeLocal(m)
	if err == nil {
		body, err = c.Server.RunLocal(ctx, c.Session, m.Key(), m.GetVersion(), body)
	}
	if err != nil {
		return nil, err
	}
	resp := m.ResponseKind()
	if err := resp.ReadFrom(body); err != nil {
		return nil, err
	}
	AwaitThrottle(ctx, resp)
	return resp, nil
}

// AwaitThrottle waits out the throttle time of a response, or until ctx ends.
func AwaitThrottle(ctx context.Context, resp kmsg.Response) {
	if throttled, ok := resp.(kmsg.ThrottleResponse); ok {
		if ms, _ := throttled.Throttle(); ms > 0 {
			timing.Sleep(ctx, time.Duration(ms)*time.Millisecond)
		}
	}
}

// Decode reads a response that is not pending into m, which has the request's version. It releases the response.
func (r Response) Decode(m kmsg.Response) error {
	body, err := r.encode()
	if err != nil {
		return err
	}
	return m.ReadFrom(body)
}

// encode copies the body of a response, and releases it.
func (r Response) encode() (out []byte, _ error) {
	defer r.done()
	if r.message != nil {
		body, err := AppendResponse(nil, r.message)
		return body, cmp.Or(r.reason, err)
	}
	if r.body == nil {
		return nil, r.reason
	}
	out, copied := make([]byte, 0, r.body.Len()), 0
	for _, p := range r.body.regions {
		out, copied = append(out, r.body.Buf[copied:p.at]...), p.at
		region := out[len(out) : len(out)+int(p.region.Len)]
		if n, err := p.region.File.ReadAt(region, p.region.Pos); n < len(region) {
			return nil, err
		}
		out = out[:len(out)+len(region)]
	}
	return append(out, r.body.Buf[copied:]...), nil
}
