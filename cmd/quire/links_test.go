package main

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	repository   = os.DirFS("../..")
	fencedBlock  = regexp.MustCompile("(?s)```.*?```")
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading      = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInAnchor  = regexp.MustCompile(`[^a-z0-9 _-]`)
	// docsPath matches a file of the manual, or a decision record by its number, but not a part of a URL.
	docsPath = regexp.MustCompile(`(?:^|[^\w/]|\./)(docs/(?:[\w/-]+(?:\.\w+)+(?:#[\w-]+)?|decisions/\d+))`)
)

// sourceFiles returns the text of the repository's files with one of these extensions, by path.
func sourceFiles(t *testing.T, extensions ...string) map[string]string {
	skipped := []string{"bin", "data", "dist", "node_modules", ".cache", ".git"}
	files := map[string]string{}
	err := fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case entry.IsDir() && slices.Contains(skipped, entry.Name()):
			return fs.SkipDir
		case entry.Type().IsRegular() && slices.Contains(extensions, path.Ext(name)):
			var text []byte
			text, err = fs.ReadFile(repository, name)
			files[name] = string(text)
		}
		return err
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d files: %v", len(files), err)
	}
	return files
}

// links returns the targets of a page's relative links, as paths from the root of the repository.
func links(name, page string) (targets []string) {
	for _, link := range markdownLink.FindAllStringSubmatch(fencedBlock.ReplaceAllString(page, ""), -1) {
		if strings.HasPrefix(link[1], "#") {
			targets = append(targets, name+link[1])
		} else if !strings.Contains(link[1], "://") {
			targets = append(targets, path.Join(path.Dir(name), link[1]))
		}
	}
	return targets
}

// anchors returns the anchors that GitHub gives the headings of a page.
func anchors(page string) (names []string) {
	for _, title := range heading.FindAllStringSubmatch(fencedBlock.ReplaceAllString(page, ""), -1) {
		names = append(names, strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(title[1]), ""), " ", "-"))
	}
	return names
}

func TestLinksExist(t *testing.T) {
	pages := sourceFiles(t, ".md")
	check := func(from, target string) {
		file, anchor, hasAnchor := strings.Cut(target, "#")
		if path.Dir(file) == "docs/decisions" && path.Ext(file) == "" {
			file += "-*.md"
		}
		if found, err := fs.Glob(repository, file); err != nil || len(found) == 0 {
			t.Errorf("%s refers to %s, which does not exist", from, file)
		} else if hasAnchor && !slices.Contains(anchors(pages[file]), anchor) {
			t.Errorf("%s refers to %s, which is not a heading", from, target)
		}
	}
	for name, page := range pages {
		for _, target := range links(name, page) {
			check(name, target)
		}
	}
	for name, text := range sourceFiles(t, ".go", ".py", ".yml", ".yaml") {
		for _, match := range docsPath.FindAllStringSubmatch(text, -1) {
			check(name, match[1])
		}
	}
}

func TestEveryPageIsIndexed(t *testing.T) {
	pages := sourceFiles(t, ".md")
	for name := range pages {
		index := "docs/README.md"
		switch {
		case name == "docs/contributors/README.md":
		case strings.HasPrefix(name, "docs/contributors/") || name == "docs/decisions/README.md":
			index = "docs/contributors/README.md"
		case path.Dir(name) == "docs/decisions":
			index = "docs/decisions/README.md"
		}
		if strings.HasPrefix(name, "docs/") && name != index && !slices.Contains(links(index, pages[index]), name) {
			t.Errorf("%s has no link to %s", index, name)
		}
	}
}
