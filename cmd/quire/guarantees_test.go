package main

import (
	"regexp"
	"strings"
	"testing"
)

// Each row of the guarantees ends with a comment that names the tests which show it.
func TestEveryGuaranteeNamesItsTest(t *testing.T) {
	declaration, comment := regexp.MustCompile(`\nfunc (Test\w+)\(`), regexp.MustCompile(`<!-- (Test[\w ]+) --> \|\n`)
	files, exists := sourceFiles(t, ".go", ".md"), map[string]bool{}
	for _, text := range files {
		for _, found := range declaration.FindAllStringSubmatch(text, -1) {
			exists[found[1]] = true
		}
	}
	_, table, found := strings.Cut(files["docs/reference/guarantees.md"], "|---|\n")
	if !found {
		t.Fatal("the page has no table")
	}
	for row := range strings.Lines(table) {
		if !strings.HasPrefix(row, "|") || strings.HasPrefix(row, "| **") {
			continue
		}
		named := comment.FindStringSubmatch(row)
		if named == nil {
			t.Errorf("this row does not end with <!-- TestName -->: %s", row)
			continue
		}
		for name := range strings.FieldsSeq(named[1]) {
			if !exists[name] {
				t.Errorf("%s does not exist: %s", name, row)
			}
		}
	}
}
