package overlay

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
)

// ruleVariable names the rule that a process runs without. One build has all mutations, because a build for each would take hours.
const ruleVariable = "QUIRE_TEST_REMOVED_RULE"

// switchSource is added to each package that has a mutation.
const switchSource = `package %s

import "os"

var removedRule = os.Getenv(%q)

func mutatedValue[T any](rule string, mutated, original T) T {
	if removedRule == rule {
		return mutated
	}
	return original
}
`

// A sourceFile is a Go file, and the text to insert into it.
type sourceFile struct {
	text       string
	syntax     *ast.File
	insertions map[int]string // by offset
}

// mutatedFiles returns the overlay in which ruleVariable selects any one of the mutations.
func mutatedFiles(t *testing.T) map[string][]byte {
	sources, rules := map[string]*sourceFile{}, map[string]bool{}
	for _, s := range suites {
		for _, m := range s.mutations {
			if rules[m.rule] {
				t.Errorf("two mutations are named %q", m.rule)
			}
			rules[m.rule] = true
			path := golden.Root(t, "internal", m.file)
			if sources[path] == nil {
				sources[path] = readSource(t, path)
			}
			if err := sources[path].add(m); err != nil {
				t.Errorf("%s: %v", m.rule, err)
			}
		}
	}
	files := map[string][]byte{}
	for path, f := range sources {
		files[path] = f.withInsertions()
		files[filepath.Join(filepath.Dir(path), "removedrule.go")] = fmt.Appendf(nil, switchSource, f.syntax.Name, ruleVariable)
	}
	return files
}

func readSource(t *testing.T, path string) *sourceFile {
	text, err := os.ReadFile(path)
	must.Succeed(t, err)
	syntax, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
	must.Succeed(t, err)
	return &sourceFile{text: string(text), syntax: syntax, insertions: map[int]string{}}
}

func (f *sourceFile) offset(p token.Pos) int { return int(p - f.syntax.FileStart) }

func (f *sourceFile) textOf(n ast.Node) string { return f.text[f.offset(n.Pos()):f.offset(n.End())] }

// add puts a mutated copy before the function body or the variable's value that has the rule.
func (f *sourceFile) add(m mutation) error {
	if n := strings.Count(f.text, m.with); n != 1 {
		return fmt.Errorf("%s has %q %d times", m.file, m.with, n)
	}
	hasRule := func(n ast.Node) bool { return strings.Contains(f.textOf(n), m.with) }
	mutated := func(n ast.Node) string { return strings.Replace(f.textOf(n), m.with, m.without, 1) }
	for n := range ast.Preorder(f.syntax) {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Body == nil || !hasRule(n.Body) {
				continue
			}
			call := fmt.Sprintf("func() %s(); return", mutated(n.Body))
			if n.Type.Results != nil {
				call = fmt.Sprintf("return func() %s %s()", f.textOf(n.Type.Results), mutated(n.Body))
			}
			f.insertions[f.offset(n.Body.Lbrace)+1] += fmt.Sprintf("if removedRule == %q { %s };", m.rule, call)
			return nil
		case *ast.ValueSpec:
			if len(n.Values) != 1 || !hasRule(n.Values[0]) {
				continue
			}
			value := n.Values[0]
			f.insertions[f.offset(value.Pos())] += fmt.Sprintf("mutatedValue(%q, %s, ", m.rule, mutated(value))
			f.insertions[f.offset(value.End())] += ")"
			return nil
		}
	}
	return fmt.Errorf("%s has %q neither within a function's body nor within a variable's value", m.file, m.with)
}

func (f *sourceFile) withInsertions() []byte {
	text := []byte(f.text)
	for _, at := range slices.Backward(slices.Sorted(maps.Keys(f.insertions))) {
		text = slices.Insert(text, at, []byte(f.insertions[at])...)
	}
	return text
}
