package oauth

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/security/certgen"
	"github.com/quire-log/quire/internal/testing/must"
)

func newKey(id string) jose.JSONWebKey {
	return jose.JSONWebKey{KeyID: id, Algorithm: "ES256", Key: must.Get(certgen.NewAuthority(id, time.Hour)).Key}
}

func keysOf(key jose.JSONWebKey) []byte {
	return fmt.Appendf(nil, `{"keys":[{"kty":"new"},{"kty":"oct","k":"AAAA"},%s]}`, must.Get(json.Marshal(key.Public())))
}

func sign(key jose.JSONWebKey, claim string, value any) string {
	claims := map[string]any{"sub": "ann", "iss": "i", "aud": []string{"x", "b"}, "iat": time.Now().Unix(), "exp": time.Now().Unix() + 60}
	claims[claim] = value
	return must.Get(jwt.Signed(must.Get(jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(key.Algorithm), Key: key}, nil))).Claims(claims).Serialize())
}

func message(token string) []byte { return []byte("n,,\x01auth=Bearer " + token + "\x01\x01") }

func serverOf(key jose.JSONWebKey) *Server {
	s := must.Get(NewServer(map[string]string{keyPrefix + "jwks.endpoint.url": "file:unused", keyPrefix + "expected.issuer": "i", keyPrefix + "expected.audience": "a, b"}, nil))
	s.keys.state.Store(keyState{keys: must.Get(parseKeys(keysOf(key))), stopped: true})
	return s
}

func expect(t *testing.T, s *Server, token, cause string) {
	t.Helper()
	e := s.Begin()
	challenge, done, err := e.Step(message(token))
	if done != (cause == "") || done != (e.Result().Principal.Name == "ann") || done != e.Result().Expires.After(time.Now()) || !strings.Contains(string(challenge), cause) {
		t.Errorf("%+v, %s, %v; want %q", e.Result(), challenge, err, cause)
	}
}

func TestClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, now := newKey("1"), time.Now().Unix()
		s := serverOf(key)
		for token, cause := range map[string]string{
			sign(key, "aud", "a"): "", sign(key, "exp", now-29): "", sign(key, "exp", now-30): "expired", sign(key, "nbf", now+31): "not valid yet",
			sign(key, "exp", nil): "no exp", sign(key, "iat", nil): "no iat", sign(key, "sub", " "): "no sub", sign(key, "exp", "x"): "malformed",
			sign(key, "iss", "j"): "issuer", sign(key, "aud", "c"): "audience", sign(key, "aud", []string{}): "audience",
			sign(newKey("1"), "", 0): "signature is wrong", "eyJhbGciOiJub25lIn0.e30.": "not signed", "eyJhbGciOiJub25lIn0.e30.AA": "not a JWT",
			sign(jose.JSONWebKey{KeyID: "1", Algorithm: "HS256", Key: keysOf(key)}, "", 0): "not a JWT",
		} {
			expect(t, s, token, cause)
		}
	})
}

func TestKeyRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next := newKey("1"), newKey("2")
		var served atomic.Pointer[jose.JSONWebKey]
		var fetches atomic.Int32
		served.Store(&old)
		s := serverOf(old)
		s.keys.fetch = func(ctx context.Context) ([]byte, error) {
			fetches.Add(1)
			if key := served.Load(); key != nil {
				return keysOf(*key), nil
			}
			timing.Sleep(ctx, httpTimeout)
			return nil, context.DeadlineExceeded
		}
		go s.Run(t.Context(), slog.New(slog.DiscardHandler))
		time.Sleep(time.Millisecond)
		served.Store(&next)
		expect(t, s, sign(next, "", 0), "")
		time.Sleep(time.Millisecond)
		var clients sync.WaitGroup
		for range 20 {
			clients.Go(func() { expect(t, s, sign(old, "", 0), "not in the JWKS") })
		}
		if clients.Wait(); fetches.Load() != 3 {
			t.Errorf("%d fetches, want 3", fetches.Load())
		}
		time.Sleep(time.Millisecond)
		served.Store(nil)
		expect(t, s, sign(old, "", 0), "cannot fetch")
		time.Sleep(time.Minute)
		expect(t, s, sign(next, "", 0), "")
		served.Store(&old)
		time.Sleep(time.Minute)
		expect(t, s, sign(next, "", 0), "not in the JWKS")
	})
}

func TestGrants(t *testing.T) {
	id, file := must.Get(certgen.NewAuthority("client", time.Hour)), filepath.Join(t.TempDir(), "key.pem")
	must.Get(0, os.WriteFile(file, []byte(id.KeyPEM), 0o600))
	provider := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		for _, field := range []string{"assertion", "client_assertion"} {
			var claims jwt.Claims
			if token, err := jwt.ParseSigned(r.FormValue(field), []jose.SignatureAlgorithm{jose.ES256}); err == nil && token.Claims(id.Key.Public(), &claims) == nil {
				user, password = field, claims.Issuer
			}
		}
		fmt.Fprintf(w, `{"access_token":"%s|%s|%s|%s"}`, r.FormValue("grant_type"), r.FormValue("scope"), user, password)
	}))
	defer provider.Close()
	jaas := map[string]string{"clientId": "c", "clientSecret": "a+b", "scope": "s", "ssl.truststore.type": "PEM",
		"ssl.truststore.certificates": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw}))}
	for _, c := range []struct{ key, value, want string }{
		{"scope", "t", "client_credentials|t|c|a+b"},
		{"header.urlencode", "true", "client_credentials|s|c|a%2Bb"},
		{"assertion.claim.iss", "me", "client_credentials|s|client_assertion|me"},
		{"jwt.retriever.class", classPrefix + "JwtBearerJwtRetriever", "urn:ietf:params:oauth:grant-type:jwt-bearer|s|assertion|"},
	} {
		m := must.Get(NewClient(map[string]string{
			keyPrefix + "token.endpoint.url": provider.URL, keyPrefix + "assertion.private.key.file": file, keyPrefix + "assertion.algorithm": "ES256", keyPrefix + c.key: c.value,
		}, jaas))
		if _, got, err := m.Authenticate(t.Context(), ""); !bytes.Equal(got, message(c.want)) {
			t.Errorf("%s: %q, %v", c.key, got, err)
		}
	}
}

func TestNoFallbackToUnsecured(t *testing.T) {
	const handler = "sasl.server.callback.handler.class"
	for _, c := range [][2]map[string]string{{nil, nil}, {{handler: classPrefix + "OAuthBearerValidatorCallbackHandler"}, {}}, {{handler: "my.Handler"}, {}}} {
		if _, err := NewServer(c[0], c[1]); err == nil {
			t.Errorf("%v was accepted", c)
		}
	}
}

func FuzzMessage(f *testing.F) {
	s, unsecured := serverOf(newKey("1")), must.Get(NewServer(nil, map[string]string{"unsecuredValidatorRequiredScope": "s"}))
	f.Add(message(sign(newKey("1"), "", 0)))
	f.Add(message("eyJhbGciOiJub25lIn0.e30."))
	f.Fuzz(func(t *testing.T, b []byte) {
		unsecured.Begin().Step(b)
		if challenge, done, err := s.Begin().Step(b); done || err == nil || challenge != nil && !json.Valid(challenge) {
			t.Errorf("%s, %v, %v", challenge, done, err)
		}
	})
}

func FuzzKeys(f *testing.F) {
	f.Add(keysOf(newKey("1")))
	f.Fuzz(func(t *testing.T, b []byte) {
		if keys, _ := parseKeys(b); slices.ContainsFunc(keys, func(k jose.JSONWebKey) bool { return !k.IsPublic() }) {
			t.Error("a key is not public")
		}
	})
}

func TestUnverifiedAudience(t *testing.T) {
	key := newKey("1")
	for _, c := range []struct {
		allow, expected string
		accepts         bool
	}{{"true", "", true}, {"false", "", false}, {"true", "a", false}} {
		s := must.Get(NewServer(map[string]string{
			keyPrefix + "jwks.endpoint.url": "file:unused", keyPrefix + "allow.unverified.audience": c.allow, keyPrefix + "expected.audience": c.expected,
		}, nil))
		s.keys.state.Store(keyState{keys: must.Get(parseKeys(keysOf(key))), stopped: true})
		if _, _, err := s.validate(sign(key, "aud", "c")); (err == nil) != c.accepts {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
