package rest

import (
	"maps"
	"os"
	"strings"
	"testing"
)

func TestRoutesAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/console-api.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range routes() {
		if !strings.Contains(string(page), "\n| `"+r.method+" "+r.path+"` |") {
			t.Errorf("docs/reference/console-api.md lacks %s %s", r.method, r.path)
		}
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
