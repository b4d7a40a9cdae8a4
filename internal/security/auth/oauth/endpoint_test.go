package oauth

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestLoginReadTimeout(t *testing.T) {
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer silent.Close()
	s := settings{properties: map[string]string{"url": silent.URL, "sasl.login.read.timeout.ms": "1"}}
	if _, err := s.endpoint("url").client.Get(silent.URL); err == nil || !strings.Contains(err.Error(), "timeout awaiting response headers") {
		t.Error(err)
	}
}
