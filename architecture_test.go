package quire_test

import (
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The package table of ARCHITECTURE.md covers every internal package, names no other, and puts none above one that imports it.
func TestLayersInArchitecture(t *testing.T) {
	out, err := exec.Command("go", "list", "-f", `{{.ImportPath}} {{join .Imports " "}}`, "./internal/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	imports := map[string][]string{}
	for line := range strings.Lines(strings.ReplaceAll(string(out), "github.com/quire-log/quire/internal/", "./")) {
		fields := strings.Fields(line)
		imports[fields[0]] = fields[1:]
	}
	page, err := os.ReadFile("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	table, _, _ := strings.Cut(string(page), "## Produce path")
	// The first row is outside internal/, and the sentence after the table lists the test helpers.
	rows := regexp.MustCompile("(?m)^(?:\\| )?(`[^|\n]*)(?:\\||serve only tests)").FindAllStringSubmatch(table, -1)[1:]
	rowOf := map[string]int{}
	for n, row := range rows {
		dir := ""
		for _, name := range regexp.MustCompile("`(.+?)`").FindAllStringSubmatch(row[1], -1) {
			pkg := "./" + path.Join(dir, name[1]) // a bare name is a sibling of the previous one
			if imports[pkg] == nil {
				pkg = "./" + name[1]
			}
			if imports[pkg] == nil {
				t.Errorf("the table names %s, which does not exist", name[1])
			}
			rowOf[pkg], dir = n, path.Dir(pkg)
		}
	}
	commands := slices.IndexFunc(rows, func(row []string) bool { return strings.Contains(row[1], "...") })
	for pkg, imported := range imports {
		own, ok := rowOf[pkg]
		if !ok && path.Dir(pkg) == "cli" {
			own = commands
		} else if !ok {
			t.Errorf("the table lacks %s", pkg)
			continue
		}
		for _, other := range imported {
			if n, ok := rowOf[other]; ok && n < own && own < len(rows)-1 {
				t.Errorf("%s imports %s, which the table puts above it", pkg, other)
			}
		}
	}
}
