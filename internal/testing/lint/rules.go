package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

const columnsMax, tabColumns = 140, 4

// checkSyntax finds long lines and mixed operators in one file, unless that is generated.
func checkSyntax(name, source string) (found []finding, _ error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(file) {
		return nil, err
	}
	lines := strings.Split(source, "\n")
	for i, text := range lines {
		if columns := utf8.RuneCountInString(text) + (tabColumns-1)*strings.Count(text, "\t"); columns > columnsMax {
			found = append(found, finding{name, i + 1, text, fmt.Sprintf("the line has %d columns, and may have %d", columns, columnsMax)})
		}
	}
	for node := range ast.Preorder(file) {
		if or := binary(node, token.LOR); or != nil && (binary(or.X, token.LAND) != nil || binary(or.Y, token.LAND) != nil) {
			line := positions.Position(or.OpPos).Line
			found = append(found, finding{name, line, lines[line-1], "&& meets || without parentheses"})
		}
	}
	return found, nil
}

// binary returns node if it applies the operator op, and nil otherwise.
func binary(node ast.Node, op token.Token) *ast.BinaryExpr {
	if expr, ok := node.(*ast.BinaryExpr); ok && expr.Op == op {
		return expr
	}
	return nil
}

var (
	errcheckLine = regexp.MustCompile(`^(\S+\.go):(\d+):\d+:\s+(.*)$`)
	// mayIgnoreError matches printing, and a deferred Close. Code that has written to a file closes it explicitly.
	mayIgnoreError = regexp.MustCompile(`fmt\.Fprint|^defer \S+\.Close\(\)`)
)

// uncheckedErrors runs errcheck, which is a path, on the main module.
func uncheckedErrors(tool string) ([]finding, error) {
	var stderr bytes.Buffer
	errcheck := exec.Command(tool, "-tags", "invariants", "-ignoregenerated", "./...")
	errcheck.Stderr = &stderr
	out, err := errcheck.Output()
	exit, _ := errors.AsType[*exec.ExitError](err)
	foundSome := exit != nil && exit.ExitCode() == 1 && len(out) > 0
	if err != nil && !foundSome {
		return nil, fmt.Errorf("errcheck: %w\n%s", err, &stderr)
	}
	return parseErrcheck(string(out))
}

func parseErrcheck(out string) (found []finding, _ error) {
	for text := range strings.Lines(out) {
		parts := errcheckLine.FindStringSubmatch(strings.TrimSpace(text))
		if parts == nil {
			return nil, fmt.Errorf("errcheck printed %q", text)
		}
		line, err := strconv.Atoi(parts[2])
		if err != nil {
			return nil, err
		}
		if !mayIgnoreError.MatchString(parts[3]) {
			found = append(found, finding{parts[1], line, parts[3], "an error is not checked: " + parts[3]})
		}
	}
	return found, nil
}
