package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestAllNameOneVersion(t *testing.T) {
	for file, want := range map[string]string{
		"packaging/helm/quire/Chart.yaml": "\nversion: " + Version + "\nappVersion: " + Version + "\n",
		"CHANGELOG.md":                    "\n## " + Version + "\n",
	} {
		if text := must.Get(os.ReadFile(golden.Root(t, file))); !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %q", file, want)
		}
	}
}
