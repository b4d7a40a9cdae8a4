package peer

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/auth/oauth"
	"github.com/quire-log/quire/internal/wire"
)

// A connection outlives many tokens, and a one-way connection asks to be replaced.
func TestReauthentication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, clientErr := oauth.NewClient(nil, map[string]string{"unsecuredLoginStringClaim_sub": "node", "unsecuredLoginLifetimeSeconds": "60"})
		mechanism, serverErr := oauth.NewServer(nil, map[string]string{})
		if err := errors.Join(clientErr, serverErr); err != nil {
			t.Fatal(err)
		}
		logins := 0
		server := wire.NewServer(loginAPIs(), wire.Limits{OnLogin: func(*wire.Conn, string, string, error) { logins++ }}, nil)
		defer server.Shutdown(t.Context())
		near, far := net.Pipe()
		accepted := make(queuedListener, 1)
		accepted <- far
		go server.Serve(wire.Listener{Listener: accepted, Login: &wire.Login{Mechanisms: []auth.Mechanism{mechanism}, TokenBytesMax: 1000}})
		conn, err := (&Dialer{SASL: client, Dial: func(context.Context, string, string) (net.Conn, error) { return near, nil }}).Connect(t.Context(), "a:1")
		for i := 0; i < 300 && err == nil; i++ {
			time.Sleep(time.Second)
			_, err = conn.Request(t.Context(), kmsg.NewPtrApiVersionsRequest())
		}
		if err != nil || logins != 6 {
			t.Fatalf("%d logins, want 6: %v", logins, err)
		}
		time.Sleep(time.Minute)
		if conn.Stream().Send(t.Context(), &private.Message{APIKey: private.RaftKey}) == nil {
			t.Error("a message was sent into an expired session")
		}
	})
}

type queuedListener chan net.Conn

func (l queuedListener) Addr() net.Addr { return nil }
func (l queuedListener) Close() error   { close(l); return nil }

func (l queuedListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func loginAPIs() []wire.API {
	return []wire.API{
		{Key: 18, Handle: func(context.Context, *wire.Request) wire.Response {
			return wire.Reply(&kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: 17, MaxVersion: 1}, {ApiKey: 18}, {ApiKey: 36, MaxVersion: 1}}})
		}},
		{Key: 17, Max: 1, Handle: func(_ context.Context, req *wire.Request) wire.Response {
			if _, err := req.Conn.BeginLogin(oauth.Name, false); err != nil {
				return wire.Close(err)
			}
			return wire.Reply(&kmsg.SASLHandshakeResponse{})
		}},
		{Key: 36, Max: 1, Handle: func(_ context.Context, req *wire.Request) wire.Response {
			answer, lifetime, err := req.Conn.Login(req.Body[4:])
			if err != nil {
				return wire.Close(err)
			}
			return wire.Reply(&kmsg.SASLAuthenticateResponse{Version: 1, SASLAuthBytes: answer, SessionLifetimeMillis: lifetime.Milliseconds()})
		}},
	}
}
