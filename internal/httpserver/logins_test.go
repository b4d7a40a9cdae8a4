package httpserver

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/wire"
)

type kerberos struct{ auth.Mechanism }

func (kerberos) Name() string { return "GSSAPI" }

func TestAccess(t *testing.T) {
	password, ticket := &wire.Login{Mechanisms: []auth.Mechanism{auth.NewPlain(nil)}}, &wire.Login{Mechanisms: []auth.Mechanism{kerberos{}}}
	local := Exposure{Loopback: true}
	for i, tc := range []struct {
		exposure  Exposure
		listeners []Listener
		want      string
	}{
		{local, []Listener{{}, {TLS: true}}, "false <nil>"},
		{local, []Listener{{}, {Login: password}}, "true <nil>"},
		{local, []Listener{{Certificate: true}, {Login: password}}, "true <nil>"},
		{local, []Listener{{}, {Login: ticket}}, "a login that the console cannot check"},
		{local, []Listener{{Login: password, Certificate: true}}, "a login that the console cannot check"},
		{local, []Listener{{}, {Foreign: true}}, "cannot check its users"},
		{Exposure{AllowInsecure: true}, []Listener{{Certificate: true}}, "a login that the console cannot check"},
		{Exposure{AllowInsecure: true}, []Listener{{}}, "false <nil>"},
		{Exposure{TLS: true}, []Listener{{}}, "not loopback"},
		{Exposure{BesideOpenListener: true}, []Listener{{}}, "false <nil>"},
		{Exposure{BesideOpenListener: true}, []Listener{{}, {Login: password, TLS: true}}, "console.ssl.enable"},
		{Exposure{}, []Listener{{Login: password, TLS: true}}, "console.ssl.enable"},
		{Exposure{TLS: true}, []Listener{{Login: password, TLS: true}}, "true <nil>"},
	} {
		tc.exposure.Prefix = "console"
		if got := fmt.Sprint(NeedsLogin(tc.listeners), tc.exposure.Closed(tc.listeners)); !strings.Contains(got, tc.want) {
			t.Errorf("case %d: %s, want %s", i, got, tc.want)
		}
	}
}

func TestSessionsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sessions
		listeners := []Listener{{Login: &wire.Login{Mechanisms: []auth.Mechanism{auth.NewPlain(nil)}}}}
		begin := func(user string) string {
			token := rand.Text()
			s.begin(token, session{user: user, expires: time.Now().Add(time.Hour)})
			return token
		}
		alice, bob := begin("alice"), begin("bob")
		for range sessionsMax {
			begin("bob")
		}
		if s.user(alice, listeners) != "alice" || s.user(bob, listeners) != "" || s.user("", listeners) != "" {
			t.Error("a user's logins must displace only that user's sessions")
		}
		if time.Sleep(time.Hour); s.user(alice, listeners) != "" {
			t.Error("a session outlives its life")
		}
	})
}
