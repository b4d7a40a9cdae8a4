package findings

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestAlertsConsoleAndManualHaveExactlyTheDeclaredKinds(t *testing.T) {
	const row = "\\n\\| `(\\w+)` \\|"
	for _, c := range []struct {
		file, section, entry string
		kinds                []Kind
	}{
		{"docs/alerts.yml", `(?s).*`, `quire_finding\{kind="(\w+)"`, Kinds},
		{"docs/how-to/monitor.md", `\| Kind \|.*(\n\|.*)+`, row, Kinds},
		{"docs/how-to/monitor.md", `\| Trouble \|.*(\n\|.*)+`, row, ApplicationKinds},
		{"internal/webconsole/assets/views/overview.js", `const kinds = \{(\n  .*)+`, `\n  (\w+): \[`,
			slices.Concat(Kinds, ApplicationKinds)},
	} {
		section := regexp.MustCompile(c.section).Find(must.Get(os.ReadFile("../../../" + c.file)))
		found := map[Kind]bool{}
		for _, match := range regexp.MustCompile(c.entry).FindAllSubmatch(section, -1) {
			kind := Kind(match[1])
			found[kind] = true
			if kind != Pending && !slices.Contains(c.kinds, kind) {
				t.Errorf("%s has %s, which kinds.go does not declare", c.file, kind)
			}
		}
		for _, kind := range c.kinds {
			if !found[kind] {
				t.Errorf("%s lacks %s", c.file, kind)
			}
		}
	}
}
