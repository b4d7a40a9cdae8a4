package oauth

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestOnlyKeySetsFollowARedirectToAnotherServer(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if to := r.URL.Query().Get("to"); to != "" {
			http.Redirect(w, r, to, http.StatusTemporaryRedirect)
		}
	})
	first, second, plain := httptest.NewTLSServer(handler), httptest.NewTLSServer(handler), httptest.NewServer(handler)
	defer first.Close()
	defer second.Close()
	defer plain.Close()
	trusted := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: first.Certificate().Raw})
	jaas := map[string]string{"ssl.truststore.type": "PEM", "ssl.truststore.certificates": string(trusted)}
	for _, c := range []struct{ method, to, refusal string }{
		{http.MethodGet, second.URL, ""},
		{http.MethodGet, strings.Replace(second.URL, "127.0.0.1", "localhost", 1), "not localhost"},
		{http.MethodGet, plain.URL, "configure the final URL"},
		{http.MethodPost, first.URL, ""},
		{http.MethodPost, second.URL, "configure the final URL"},
	} {
		s := &settings{properties: map[string]string{"url": first.URL + "?to=" + c.to}, jaas: jaas}
		e := s.endpoint("url")
		must.Succeed(t, s.err)
		_, err := e.do(must.Get(http.NewRequestWithContext(t.Context(), c.method, e.url.String(), nil)))
		if (err == nil) != (c.refusal == "") || (err != nil && !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s to %s: %v", c.method, c.to, err)
		}
	}
}

func TestLoginReadTimeout(t *testing.T) {
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer silent.Close()
	s := settings{properties: map[string]string{"url": silent.URL, "sasl.login.read.timeout.ms": "1"}}
	if _, err := s.endpoint("url").client.Get(silent.URL); err == nil || !strings.Contains(err.Error(), "timeout awaiting response headers") {
		t.Error(err)
	}
}
