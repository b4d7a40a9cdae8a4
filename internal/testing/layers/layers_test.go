package layers

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/golden"
)

// subsystems lists the folders of internal/ from the top down. A subsystem imports only from lower rows,
// and only tests import internal/testing. A folder with a row of its own is no part of the subsystem above it.
var subsystems = [][]string{
	{"cli"},
	{"kafkatools"},
	{"command"},
	{"node"},
	{"webconsole"},
	{"api", "admin", "backup"},
	{"httprecords"},
	{"erase", "mirror", "tables"},
	{"transfer", "writer"},
	{"client", "schemaregistry"},
	{"share", "serde", "hold"},
	{"coordinator", "tiered"},
	{"cluster"},
	{"replica", "httpserver"},
	{"wire"},
	{"security", "erase/erasedkeys"},
	{"storage", "metadata"},
	{"private"},
	{"record", "kmeta", "config"},
	{"guard"},
	{"base"},
}

// sharedByFamilies are the packages that the command families of a subsystem may import from it.
var sharedByFamilies = map[string][]string{
	"cli":        {"connect", "scrape", "serverconfig"},
	"kafkatools": {"javacompat", "release", "toolclient"},
}

// automated are the families whose functions cli/kubernetes calls.
var automated = []string{"cluster", "serve", "users"}

// importsOtherFamily reports whether a folder of a subsystem may not import another of its folders.
func importsOtherFamily(subsystem, family, folder string) bool {
	shared, hasFamilies := sharedByFamilies[subsystem]
	if !hasFamilies || family == "" || folder == family {
		return false
	}
	automates := family == "kubernetes" && slices.Contains(automated, folder)
	return !automates && !slices.Contains(shared, folder)
}

func rowOf(subsystem string) int {
	return slices.IndexFunc(subsystems, func(row []string) bool { return slices.Contains(row, subsystem) })
}

func TestLayers(t *testing.T) {
	const internal = "github.com/quire-log/quire/internal/"
	out, err := exec.Command("go", "list", "-f", `{{.ImportPath}} {{join .Imports " "}}`, "github.com/quire-log/quire/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	// split returns the subsystem of a package and the folder below it. Both are empty outside internal/.
	split := func(pkg string) (subsystem, folder string) {
		if rest, ok := strings.CutPrefix(pkg, internal); ok {
			parts := strings.Split(rest+"/", "/")
			if nested := parts[0] + "/" + parts[1]; rowOf(nested) >= 0 {
				return nested, ""
			}
			return parts[0], parts[1]
		}
		return "", ""
	}
	for line := range strings.Lines(string(out)) {
		fields := strings.Fields(line)
		own, family := split(fields[0])
		if own == "testing" {
			continue
		}
		if own != "" && rowOf(own) < 0 {
			t.Errorf("%s is in no subsystem", fields[0])
		}
		for _, imported := range fields[1:] {
			other, folder := split(imported)
			switch {
			case other == "":
			case other != own && rowOf(other) <= rowOf(own):
				t.Errorf("%s imports %s, which is not in a lower row", fields[0], imported)
			case other == "kafkatools" && folder == "javacompat" && own != "kafkatools":
				t.Errorf("%s imports %s: only Kafka's tools know Java's text", fields[0], imported)
			case other == own && importsOtherFamily(own, family, folder):
				t.Errorf("%s imports another command family, %s", fields[0], imported)
			}
		}
	}
}

// If a package has internal tests, and external ones that import a node, go test compiles most of the broker again for it.
func TestNoTestCompilesTheNodeAgain(t *testing.T) {
	const node = "github.com/quire-log/quire/internal/node"
	out, err := exec.Command("go", "list", "-test", "-deps", "-tags", "invariants,synctests", "github.com/quire-log/quire/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		if tested, ok := strings.CutPrefix(strings.TrimSuffix(line, ".test]\n"), node+" ["); ok && tested != node {
			t.Errorf("move the tests of %s that start a node into its subpackage nodetest", tested)
		}
	}
}

// The diagram that opens ARCHITECTURE.md has the rows of subsystems, in their order.
func TestLayersInArchitecture(t *testing.T) {
	page, err := os.ReadFile(golden.Root(t, "ARCHITECTURE.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, diagram, _ := strings.Cut(string(page), "```")
	diagram, _, _ = strings.Cut(diagram, "```")
	var rows [][]string
	for line := range strings.Lines(diagram) {
		if cells := strings.Split(line, "│"); len(cells) > 2 {
			rows = append(rows, strings.Fields(cells[1]))
		}
	}
	if !slices.EqualFunc(rows, subsystems, slices.Equal) {
		t.Errorf("the diagram has the rows %v, want %v", rows, subsystems)
	}
}
