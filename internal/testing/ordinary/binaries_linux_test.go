package ordinary

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
)

// releases returns the commit of each version in the changelog's table, and the newest of those versions.
func releases(t *testing.T) (commits map[string]string, newest string) {
	changelog, err := os.ReadFile(golden.Root(t, "CHANGELOG.md"))
	must.Succeed(t, err)
	commits = map[string]string{}
	for _, row := range regexp.MustCompile(`(?m)^\| ([\d.]+) \| ([0-9a-f]{7,}) \|`).FindAllStringSubmatch(string(changelog), -1) {
		commits[row[1]], newest = row[2], cmp.Or(newest, row[1])
	}
	if newest == "" {
		t.Fatal("CHANGELOG.md names the commit of no release")
	}
	return commits, newest
}

// binaryOf returns the binary of a file name, a released version or a git revision. It keeps what it builds in bin/releases.
func binaryOf(t *testing.T, name string) string {
	root, file := golden.Root(t), name
	if !filepath.IsAbs(file) {
		file = filepath.Join(root, name)
	}
	if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
		return file
	}
	commits, _ := releases(t)
	output, err := exec.Command("git", "-C", root, "rev-parse", "--verify", "--short=8", cmp.Or(commits[name], name)+"^{commit}").Output()
	if err != nil {
		t.Fatalf("%q is no file, and no release or revision of this clone. A shallow clone needs git fetch --unshallow. git: %v", name, err)
	}
	commit := strings.TrimSpace(string(output))
	binary := filepath.Join(root, "bin", "releases", "quire-"+commit)
	if _, err := os.Stat(binary); err == nil {
		return binary
	}
	t.Log("building", binary)
	source := t.TempDir()
	archive := filepath.Join(source, "source.tar")
	must.Succeed(t, finish(exec.Command("git", "-C", root, "archive", "--output", archive, commit)))
	must.Succeed(t, finish(exec.Command("tar", "-C", source, "-xf", archive)))
	must.Succeed(t, finish(exec.Command("go", "-C", source, "build", "-buildvcs=false", "-o", binary+".new", "./cmd/quire")))
	must.Succeed(t, os.Rename(binary+".new", binary))
	return binary
}
