package wire

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/testing/must"
)

// A deletableUser is a mechanism that admits everybody as one user.
type deletableUser struct{ deleted atomic.Bool }

func (*deletableUser) Name() string                      { return "PLAIN" }
func (u *deletableUser) Begin() auth.Exchange            { return u }
func (*deletableUser) Step([]byte) ([]byte, bool, error) { return []byte{}, true, nil }
func (*deletableUser) Result() auth.Result               { return auth.Result{Principal: auth.User("ann")} }
func (u *deletableUser) Withdrawn() bool                 { return u.deleted.Load() }

// beginLoginAs returns a connection after its SaslHandshake.
func beginLoginAs(t *testing.T, user *deletableUser, apis []API) (*Server, net.Conn) {
	s := NewServer(apis, Limits{}, slog.New(slog.DiscardHandler))
	near, far := net.Pipe()
	s.admit(Listener{Name: "SASL", Login: &Login{Mechanisms: []auth.Mechanism{user}, TokenBytesMax: 1000}}, near)
	t.Cleanup(func() { must.Succeed(t, errors.Join(far.Close(), s.Shutdown(context.Background()))) })
	talk[*kmsg.SASLHandshakeResponse](t, far, handshake(1, "PLAIN"))
	return s, far
}

// keeps I13
func TestAWithdrawnLoginEndsAWaitingRequestAndStartsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var user deletableUser
		var started atomic.Int32
		waiting := API{Key: 3, Max: 13, Quick: true, Handle: func(ctx context.Context, req *Request) Response {
			started.Add(1)
			<-ctx.Done()
			return echo(ctx, req)
		}}
		s, client := beginLoginAs(t, &user, append(loginTable(), waiting))
		talk[*kmsg.SASLAuthenticateResponse](t, client, token(right))
		must.Get(client.Write(slices.Repeat(frame(kmsg.NewPtrMetadataRequest(), 7), 2)))
		synctest.Wait()
		if closed := s.CloseWithdrawn(); closed != 0 {
			t.Errorf("closed %d connections of a user who exists", closed)
		}
		user.deleted.Store(true)
		closed := s.CloseWithdrawn()
		received := must.Get(io.ReadAll(client))
		synctest.Wait()
		if closed != 1 || len(received) > 0 || started.Load() != 1 || s.Connections() != 0 {
			t.Errorf("closed %d, sent %d bytes, started %d requests, kept %d", closed, len(received), started.Load(), s.Connections())
		}
	})
}

// keeps I13
func TestALoginFailsIfItsUserIsDeletedDuringTheExchange(t *testing.T) {
	var user deletableUser
	s, client := beginLoginAs(t, &user, loginTable())
	user.deleted.Store(true)
	s.CloseWithdrawn()
	if resp := talk[*kmsg.SASLAuthenticateResponse](t, client, token(right)); resp.ErrorCode == 0 {
		t.Error("the login succeeded")
	}
}
