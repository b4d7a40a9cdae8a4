package rest

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/routeacl"
)

func TestRoutesAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/console-api.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range endpoints() {
		if !strings.Contains(string(page), "\n| `"+r.method+" "+r.path+"` |") {
			t.Errorf("docs/reference/console-api.md lacks %s %s", r.method, r.path)
		}
	}
}

func TestEndpointsMatchTheRouteTable(t *testing.T) {
	var served []string
	for _, e := range endpoints() {
		served = append(served, e.name())
	}
	if listed := routeacl.Names(private.ConsoleKey); !slices.Equal(served, listed) {
		t.Errorf("the endpoints serve %q, and the table lists %q", served, listed)
	}
}

func FuzzCursor(f *testing.F) {
	f.Add("0:15,2147483647:9223372036854775807")
	f.Add("1:-1,,:")
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := parseCursor(text); err == nil {
			if again, err := parseCursor(c.String()); err != nil || !maps.Equal(c, again) {
				t.Errorf("%v became %v, %v", c, again, err)
			}
		}
	})
}
