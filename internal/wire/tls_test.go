package wire

import (
	"crypto/tls"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/security/certgen"
	"github.com/quire-log/quire/internal/security/tlsconfig"
)

func TestStalledHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings, err := tlsconfig.NewReloader(nil, false)
		if err != nil {
			t.Fatal(err)
		}
		var log logBook
		s := NewServer(nil, Limits{}, slog.New(slog.NewTextHandler(&log, nil)))
		defer s.Shutdown(t.Context())
		client, server := net.Pipe()
		s.admit(Listener{TLS: settings}, server)
		began := time.Now()
		for _, err = client.Write([]byte("\x16\x03\x01\x10\x00")); err == nil; _, err = client.Write([]byte{1}) {
			time.Sleep(3 * time.Second)
		}
		if time.Since(began) != 12*time.Second || s.Connections() != 0 || !strings.Contains(log.String(), "did not finish the handshake") {
			t.Errorf("%d connections after %v: %s", s.Connections(), time.Since(began), log.String())
		}
	})
}

func TestHandshakeIsALoginOnlyWithoutSASL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, err := certgen.NewAuthority("node", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		settings, err := tlsconfig.NewReloader(tlsconfig.Settings{"ssl.keystore.type": "PEM", "ssl.keystore.key": own.KeyPEM, "ssl.keystore.certificate.chain": own.CertPEM}, false)
		if err != nil {
			t.Fatal(err)
		}
		logins := 0
		s := NewServer(nil, Limits{OnLogin: func(*Conn, string, string, error) { logins++ }}, slog.New(slog.DiscardHandler))
		defer s.Shutdown(t.Context())
		for want, login := range []*Login{{}, nil} {
			client, server := net.Pipe()
			s.admit(Listener{TLS: settings, Login: login}, server)
			err := tls.Client(client, &tls.Config{InsecureSkipVerify: true}).Handshake()
			if synctest.Wait(); err != nil || logins != want {
				t.Errorf("%d logins, want %d: %v", logins, want, err)
			}
			client.Close()
		}
	})
}
