package kerberos

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/quire-log/quire/internal/testing/must"
)

// A realm issues tickets without a KDC. clients/security.py tests against a real one.
type realm struct {
	testing.TB
	keys   *keytab.Keytab
	server *Server
}

func newRealm(t testing.TB) *realm {
	r, dir := &realm{TB: t, keys: keytab.New()}, t.TempDir()
	for _, service := range []string{"kafka/host", "HTTP/host"} {
		must.Succeed(r, r.keys.AddEntry(service, "HOME", service, time.Now(), 1, etypeID.AES128_CTS_HMAC_SHA1_96))
	}
	b, err := r.keys.Marshal()
	conf := "\ufeff[libdefaults]\r\n default_realm = HOME\r\n dns_canonicalize_hostname = fallback\r\n"
	must.Succeed(r, errors.Join(err, os.WriteFile(dir+"/a.keytab", b, 0o600), os.WriteFile(dir+"/realm", []byte(conf), 0o600)))
	must.Succeed(r, os.WriteFile(dir+"/krb5.conf", []byte("includedir "+dir), 0o600))
	t.Setenv("KAFKA_OPTS", "-Djava.security.krb5.conf="+dir+"/krb5.conf")
	r.server, err = NewServer(nil, map[string]string{"keyTab": dir + "/a.keytab", "principal": "kafka/host"})
	must.Succeed(r, err)
	return r
}

// login returns a first token. Its authenticator always claims the realm HOME.
func (r *realm) login(user, service string, lifetime time.Duration) (sasl.Session, []byte) {
	name, from := types.ParseSPNString(user)
	target, _ := types.ParseSPNString(service)
	now := time.Now().UTC()
	sealed, key, err := messages.NewTicket(name, from, target, "HOME", types.NewKrbFlags(), r.keys, etypeID.AES128_CTS_HMAC_SHA1_96, 1, now, now, now.Add(lifetime), now)
	must.Succeed(r, err)
	s, token, err := ticket{sealed, key, name, "HOME"}.begin()
	must.Succeed(r, err)
	return s, token
}

func TestLogin(t *testing.T) {
	r := newRealm(t)
	for _, damage := range []byte{0, 1} {
		s, token := r.login("ann@HOME", "kafka/host", time.Hour)
		e := r.server.Begin()
		offer, _, err := e.Step(token)
		must.Succeed(r, err)
		_, choice, err := s.Challenge(offer)
		must.Succeed(r, err)
		choice[len(choice)-1] ^= damage
		if _, done, err := e.Step(choice); done != (damage == 0) || done != (e.Result().Principal.Name == "ann") {
			t.Errorf("damage %d: %+v, %v", damage, e.Result(), err)
		}
		if _, _, err := r.server.Begin().Step(token); !strings.Contains(fmt.Sprint(err), "replay") {
			t.Errorf("a repeated token: %v", err)
		}
	}
	for _, c := range []struct {
		user, service, cause string
		lifetime             time.Duration
	}{{"ann@HOME", "kafka/host", "expired", -time.Hour}, {"ann@HOME", "HTTP/host", "no key of kafka/host", time.Hour}, {"ann@OTHER", "kafka/host", "no rule", time.Hour}} {
		_, token := r.login(c.user, c.service, c.lifetime)
		if _, _, err := r.server.Begin().Step(token); !strings.Contains(fmt.Sprint(err), c.cause) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestDamagedKeytabIsNotQuoted(t *testing.T) {
	r := newRealm(t)
	must.Succeed(r, os.Truncate(r.server.keytab, 80))
	if _, err := loadKeytab(r.server.keytab); fmt.Sprint(err) != r.server.keytab+" is not a keytab, or is damaged" {
		t.Errorf("%q", err)
	}
}

func FuzzTokens(f *testing.F) {
	r := newRealm(f)
	s, token := r.login("ann@HOME", "kafka/host", -time.Hour)
	offer, err := acceptor.layerToken(s.(session).key, 1)
	must.Succeed(r, err)
	f.Add(token)
	f.Add(offer)
	f.Fuzz(func(t *testing.T, token []byte) {
		if _, _, err := r.server.Begin().Step(token); err == nil || initiator.checkLayerToken(token, s.(session).key) == nil {
			t.Error("the token was accepted")
		}
	})
}

func TestKeyVersionNeedNotBeTheKDCs(t *testing.T) {
	r := newRealm(t)
	own := keytab.New()
	for version, password := range []string{"older", "kafka/host", "newer"} {
		must.Succeed(r, own.AddEntry("kafka/host", "HOME", password, time.Now(), uint8(version+5), etypeID.AES128_CTS_HMAC_SHA1_96))
	}
	b, err := own.Marshal()
	must.Succeed(r, errors.Join(err, os.WriteFile(r.server.keytab, b, 0o600)))
	_, token := r.login("ann@HOME", "kafka/host", time.Hour)
	_, _, err = r.server.Begin().Step(token)
	must.Succeed(r, err)
}

func TestTheFirstRequestToTheKDCHasNoEmptyList(t *testing.T) {
	kdc := must.Get(net.ListenPacket("udp", "127.0.0.1:0"))
	defer func() { must.Succeed(t, kdc.Close()) }()
	must.Succeed(t, kdc.SetDeadline(time.Now().Add(time.Minute)))
	c := &client{
		config: must.Get(config.NewFromString(fmt.Sprintf("[realms]\nHOME = {\nkdc = %s\n}\n", kdc.LocalAddr()))),
		jaas:   map[string]string{"keyTab": t.TempDir() + "/keytab", "principal": "kafka/host@HOME"},
	}
	must.Succeed(t, os.WriteFile(c.jaas["keyTab"], must.Get(newRealm(t).keys.Marshal()), 0o600))
	ended := make(chan error, 1)
	go func() {
		_, err := c.newTGT()
		ended <- err
	}()
	packet := make([]byte, 4096)
	size, from, err := kdc.ReadFrom(packet)
	must.Succeed(t, err)
	var req messages.ASReq
	if must.Succeed(t, req.Unmarshal(packet[:size])); req.PAData != nil {
		t.Errorf("the request has the pre-authentication data %v", req.PAData)
	}
	if must.Get(kdc.WriteTo([]byte("no ticket"), from)); <-ended == nil {
		t.Error("the login succeeded without a ticket")
	}
}
