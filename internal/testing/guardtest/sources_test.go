package guardtest

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
)

// sources returns the repository's Go files by their paths, without the packages that define and watch the guards.
func sources(t *testing.T) (product, tests map[string]string) {
	product, tests = map[string]string{}, map[string]string{}
	root := os.DirFS(golden.Root(t))
	skipped := []string{".git", ".cache", "bin", "node_modules", "testdata", "testkits", "guard", "guardtest"}
	must.Succeed(t, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(skipped, entry.Name()):
			return fs.SkipDir
		case strings.HasSuffix(name, "_test.go"):
			tests[name] = string(must.Get(fs.ReadFile(root, name)))
		case strings.HasSuffix(name, ".go"):
			product[name] = string(must.Get(fs.ReadFile(root, name)))
		}
		return nil
	}))
	return product, tests
}

var guardName = regexp.MustCompile(`guard\.(\w+)`)

// namedIn returns the identifiers of package guard within the matches of a pattern.
func namedIn(files map[string]string, pattern *regexp.Regexp) map[string]bool {
	names := map[string]bool{}
	for _, text := range files {
		for _, m := range guardName.FindAllStringSubmatch(strings.Join(pattern.FindAllString(text, -1), " "), -1) {
			names[m[1]] = true
		}
	}
	return names
}

func TestEveryGuardIsListedFiredAndTested(t *testing.T) {
	product, tests := sources(t)
	fired, required := namedIn(product, guardName), namedIn(tests, regexp.MustCompile(`guardtest\.Require\([^)]*`))
	list := string(must.Get(os.ReadFile(golden.Root(t, "internal", "guard", "list.go"))))
	constants := regexp.MustCompile(`(\w+) +Guard = "([a-z-]+)"`).FindAllStringSubmatch(list, -1)
	if len(constants) != len(guard.List) {
		t.Fatalf("%d guards are declared, and %d are listed", len(constants), len(guard.List))
	}
	for i, constant := range constants {
		name := constant[1]
		if guard.List[i].Guard != guard.Guard(constant[2]) {
			t.Errorf("guard.List has %s in the place of guard.%s", guard.List[i].Guard, name)
		}
		if !fired[name] {
			t.Errorf("nothing fires guard.%s: remove it from the list", name)
		}
		if !required[name] {
			t.Errorf("no test names guard.%s in guardtest.Require", name)
		}
	}
}

// childPrograms start a node in a child process, whose parent reads its log.
var childPrograms = []string{"cmd/quire/faultydisk_test.go", "bench/slowdisk_linux_test.go"}

func TestEveryTestWatchesItsNodes(t *testing.T) {
	start := regexp.MustCompile(`(node|localcluster|quire)\.Start\([^)]`)
	serve := regexp.MustCompile(`exec\.Command.*"serve"|rig\.Serve\(`)
	startInPackageNode := regexp.MustCompile(`\sStart\(`)
	_, tests := sources(t)
	watches := map[string]bool{}
	for name, text := range tests {
		if strings.Contains(text, `/guardtest"`) || strings.Contains(text, "guard.InLog(") {
			watches[path.Dir(name)] = true
		}
	}
	for name, text := range tests {
		for line := range strings.Lines(text) {
			startsProcess := serve.MatchString(line)
			if (startsProcess || strings.Contains(line, "quiretest.Start")) && !watches[path.Dir(name)] {
				t.Errorf("%s starts nodes, so a test file of its package must import guardtest", name)
			}
			if !strings.Contains(line, "Start(") || strings.Contains(line, "Start(guardtest.") || slices.Contains(childPrograms, name) {
				continue
			}
			if start.MatchString(line) || (path.Dir(name) == "internal/node" && startInPackageNode.MatchString(line)) {
				t.Errorf("%s: pass guardtest.Context(t) or guardtest.Watch(ctx, t) in: %s", name, strings.TrimSpace(line))
			}
		}
	}
}
