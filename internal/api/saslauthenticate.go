package api

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/wire"
)

// SaslAuthenticate, versions 0-2: v1 adds the session lifetime, v2 is flexible. A failure closes the connection after the same
// delay as every other failure. The client learns only that authentication failed.

func handleSaslAuthenticate(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.SASLAuthenticateRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	answer, lifetime, err := req.Conn.Login(r.SASLAuthBytes)
	var failure *auth.Failure
	switch {
	case errors.As(err, &failure):
		resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, &failure.Message
		return wire.Fail(resp, fmt.Errorf("authentication failed: %w", err))
	case err != nil:
		message := "SaslAuthenticate request received after successful authentication"
		resp.ErrorCode, resp.ErrorMessage = kerr.IllegalSaslState.Code, &message
	default:
		resp.SASLAuthBytes, resp.SessionLifetimeMillis = answer, lifetime.Milliseconds()
	}
	return wire.Reply(resp)
}
