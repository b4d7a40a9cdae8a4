// Lint checks the Go files of the repository for unchecked errors, && mixed with || without parentheses, and lines over 140 columns.
// `make check` runs it in the repository's root.
//
// The file olderName exempts lines that are older than these checks, by a digest of their text. Such a line may move, but is checked
// once it changes. With -prune, the digests that no longer exempt a line are removed. Nothing adds any.
package main

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const olderName = "internal/testing/lint/older.txt"

// foreignDirs hold downloads, build results and test data.
var foreignDirs = []string{"bin", "data", "dist", "node_modules", "testdata"}

// A finding is a line that breaks a rule.
type finding struct {
	file    string
	line    int // from 1
	text    string
	problem string
}

// digest ignores the indentation, which changes with the surrounding code.
func (f finding) digest() string {
	sum := sha256.Sum256([]byte(strings.Join(strings.Fields(f.text), " ")))
	return fmt.Sprintf("%x", sum[:4])
}

func main() {
	prune := flag.Bool("prune", false, "remove unused digests from "+olderName)
	errcheck := flag.String("errcheck", "errcheck", "the program that finds unchecked errors")
	flag.Parse()
	log.SetFlags(0)
	if err := run(*errcheck, *prune); err != nil {
		log.Fatal(err)
	}
}

func run(errcheck string, prune bool) error {
	found, err := findAll(errcheck)
	if err != nil {
		return err
	}
	older, err := os.ReadFile(olderName)
	if err != nil {
		return err
	}
	fresh, used := withoutOlder(found, strings.Fields(string(older)))
	var errs []error
	for _, f := range fresh {
		errs = append(errs, fmt.Errorf("%s:%d: %s", f.file, f.line, f.problem))
	}
	if prune {
		errs = append(errs, os.WriteFile(olderName, []byte(strings.Join(used, "\n")+"\n"), 0o644))
	}
	return errors.Join(errs...)
}

// withoutOlder returns the findings that are not exempt, and the digests that exempt the others. A digest exempts as many findings as
// it occurs in older, so that a copy of an old line is new.
func withoutOlder(found []finding, older []string) (fresh []finding, used []string) {
	left := map[string]int{}
	for _, digest := range older {
		left[digest]++
	}
	for _, f := range found {
		if left[f.digest()] == 0 {
			fresh = append(fresh, f)
			continue
		}
		left[f.digest()]--
		used = append(used, f.digest())
	}
	slices.Sort(used)
	return fresh, used
}

func findAll(errcheck string) (found []finding, _ error) {
	err := filepath.WalkDir(".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := name != "." && strings.HasPrefix(entry.Name(), ".")
		if entry.IsDir() && (hidden || slices.Contains(foreignDirs, entry.Name())) {
			return filepath.SkipDir
		}
		if entry.IsDir() || filepath.Ext(name) != ".go" {
			return nil
		}
		source, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		inFile, err := checkSyntax(name, string(source))
		found = append(found, inFile...)
		return err
	})
	if err != nil {
		return nil, err
	}
	unchecked, err := uncheckedErrors(errcheck)
	return append(found, unchecked...), err
}
