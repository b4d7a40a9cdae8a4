// Package tables reads the decision tables in the comments of a source file, so that a test can hold a table and its code together.
package tables

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

// Read returns the cells of the indented table in the comment that begins with "// subject ". The first row is the heading.
func Read(t testing.TB, file, subject string) (rows [][]string) {
	t.Helper()
	source, err := os.ReadFile(file)
	must.Succeed(t, err)
	_, comment, _ := strings.Cut(string(source), "\n// "+subject+" ")
	for _, line := range strings.Split(comment, "\n")[1:] {
		if row, ok := strings.CutPrefix(line, "//\t"); ok {
			rows = append(rows, strings.Fields(row))
		} else if !strings.HasPrefix(line, "//") {
			break
		}
	}
	if len(rows) < 2 {
		t.Fatalf("%s has no table for %s", file, subject)
	}
	return rows
}

// Check calls decide with every combination of the conditions, which are the first columns of a table. Their cells are "yes", "no",
// or a dot for either. The first row that matches must have the result of decide in its other columns, joined by spaces.
func Check(t testing.TB, rows [][]string, conditions int, decide func(is map[string]bool) string) {
	t.Helper()
	used := map[int]bool{}
	for combination := range 1 << conditions {
		is := map[string]bool{}
		for i, name := range rows[0][:conditions] {
			is[name] = combination>>i&1 == 1
		}
		row := slices.IndexFunc(rows[1:], func(row []string) bool { return matches(rows[0][:conditions], row, is) })
		if row < 0 {
			t.Fatalf("the table has no row for %v", is)
		}
		used[row] = true
		if got, want := decide(is), strings.Join(rows[1+row][conditions:], " "); got != want {
			t.Errorf("%v gives %q, and %q by the table", is, got, want)
		}
	}
	if len(used) != len(rows)-1 {
		t.Errorf("only %d of the table's %d rows can apply", len(used), len(rows)-1)
	}
}

func matches(conditions, row []string, is map[string]bool) bool {
	for i, name := range conditions {
		if row[i] != "." && (row[i] == "yes") != is[name] {
			return false
		}
	}
	return true
}
