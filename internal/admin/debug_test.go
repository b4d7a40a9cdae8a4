package admin

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/security/auth"
)

type loopbackConn struct{ net.Conn }

func (loopbackConn) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.IPv6loopback} }

func TestProfilesAreForAdministrators(t *testing.T) {
	users := auth.NewPlain(map[string]string{"admin": "right"})
	for _, c := range []struct {
		bound    net.IP
		users    *auth.Plain
		password string
		want     int
	}{
		{net.IPv6loopback, nil, "", http.StatusOK},
		{net.IPv6zero, nil, "", http.StatusForbidden},
		{net.IPv6zero, users, "wrong", http.StatusUnauthorized},
		{net.IPv6zero, users, "right", http.StatusOK},
	} {
		ctx := context.WithValue(t.Context(), connKey{}, &httpConn{Conn: loopbackConn{}})
		r, w := httptest.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1/%64ebug/pprof/heap", nil), httptest.NewRecorder()
		r.SetBasicAuth("admin", c.password)
		access := Access{users: c.users}.Matching(func() []httpserver.Listener { return nil }, nil, nil)
		access.guard(&net.TCPAddr{IP: c.bound}, showProfile("heap")).ServeHTTP(w, r)
		if w.Code != c.want {
			t.Errorf("%+v: status %d", c, w.Code)
		}
	}
}
