package wire

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/security/acl"
)

// A LocalClient sends requests to a server in this process, under the ACLs and quotas of a session.
type LocalClient struct {
	Server  *Server
	Session acl.Session
}

// Request runs the handler at the highest common version, and waits out the throttle time of its response.
func (c LocalClient) Request(ctx context.Context, m kmsg.Request) (kmsg.Response, error) {
	defer panics.EndProcess() // the caller may be a handler of net/http. keeps I3
	api := c.Server.apis[m.Key()]
	if api == nil {
		return nil, fmt.Errorf("this node does not serve %s", kmsg.NameForKey(m.Key()))
	}
	m.SetVersion(min(api.Max, m.MaxVersion()))
	body, err := Encode(m)
	if err != nil {
		return nil, err
	}
	req := NewRequest(m.Key(), m.GetVersion(), &c.Session.ClientID, body)
	req.OnBehalfOf(c.Session.Principal, c.Session.Host)
	resp := m.ResponseKind()
	if err := api.Handle(ctx, req).Await(ctx).Decode(resp); err != nil {
		return nil, err
	}
	if throttled, ok := resp.(kmsg.ThrottleResponse); ok {
		if ms, _ := throttled.Throttle(); ms > 0 {
			select {
			case <-time.After(time.Duration(ms) * time.Millisecond):
			case <-ctx.Done():
			}
		}
	}
	return resp, nil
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
