package layers

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
)

// A reader who wants to know what differs during a migration needs only one file of each package.
func TestOnlyKafkarulesAsksWhichRulesApply(t *testing.T) {
	question := regexp.MustCompile(`\.(Rules|Kafkas|HasQuiresRules|RunsKafka|ControllersRunQuire|ComparesLogs|RecordsLosses|` +
		`underKafkasRules|recordsDirectories)\(`)
	for _, pkg := range []string{"internal/replica", "internal/cluster/controller"} {
		dir := golden.Root(t, pkg)
		for _, e := range must.Get(os.ReadDir(dir)) {
			if filepath.Ext(e.Name()) != ".go" || strings.HasSuffix(e.Name(), "_test.go") {
				continue
			}
			asked := question.FindAll(must.Get(os.ReadFile(filepath.Join(dir, e.Name()))), -1)
			if (len(asked) > 0) != (e.Name() == "kafkarules.go") {
				t.Errorf("%s/%s calls %q: kafkarules.go asks which rules apply, and no other file", pkg, e.Name(), asked)
			}
		}
	}
}
