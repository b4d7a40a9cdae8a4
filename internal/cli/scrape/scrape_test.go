package scrape

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestWhoReadsTheMetrics(t *testing.T) {
	file := func(text string) string {
		name := filepath.Join(t.TempDir(), "file")
		must.Succeed(t, os.WriteFile(name, []byte(text), 0o600))
		return name
	}
	const address = "bootstrap.servers=127.0.0.1:1\n"
	open, secured, password := file(address), file(address+"security.protocol=SASL_SSL"), file("right\n")
	for _, c := range []struct {
		flags            Flags
		target, password string
		want             int
	}{
		{Flags{}, open, "", http.StatusOK},
		{Flags{isPublic: true}, secured, "", http.StatusOK},
		{Flags{passwordFile: password}, secured, "right", http.StatusOK},
		{Flags{passwordFile: password}, secured, "wrong", http.StatusUnauthorized},
		{Flags{passwordFile: password}, open, "", http.StatusUnauthorized},
	} {
		c.flags.address = ":0"
		users := must.Get(c.flags.users(connect.FromFile(c.target)))
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/metrics", nil)
		if c.password != "" {
			r.SetBasicAuth(metricsUser, c.password)
		}
		onlyFor(users, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
		if w.Code != c.want {
			t.Errorf("%+v gives %d", c, w.Code)
		}
	}
}
