package layers

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
)

// A compilation for another system takes minutes, and is left to make test SUITE=cross-build. For macOS, this also checks the tests.
func TestOtherSystemsTypeCheck(t *testing.T) {
	golden.SkipIfShort(t)
	golden.LeaveToCI(t)
	for system, architecture := range map[string]string{"windows": "amd64", "darwin": "arm64"} {
		t.Run(system, func(t *testing.T) {
			list := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,DepOnly")
			if system == "darwin" {
				list.Args = append(list.Args, "-test", "-tags", "invariants,synctests")
			}
			list.Args = append(list.Args, "./...")
			list.Dir, list.Stderr = golden.Root(t), os.Stderr
			list.Env = append(list.Environ(), "GOOS="+system, "GOARCH="+architecture, "CGO_ENABLED=0")
			out, err := list.Output()
			must.Succeed(t, err)
			positions, checked := token.NewFileSet(), map[string]*types.Package{"unsafe": types.Unsafe}
			for listed := json.NewDecoder(bytes.NewReader(out)); listed.More(); { // each package follows its dependencies
				p := listedPackage{checked: checked}
				must.Succeed(t, listed.Decode(&p))
				generatedMain := strings.HasSuffix(p.ImportPath, ".test")
				if checked[p.ImportPath] == nil && !generatedMain {
					checked[p.ImportPath] = p.check(t, positions, architecture)
				}
			}
			if checked["github.com/quire-log/quire/cmd/quire"] == nil {
				t.Error("the program was not checked")
			}
		})
	}
}

// A listedPackage is what go list says about a package.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	DepOnly         bool

	checked map[string]*types.Package
}

func (p listedPackage) Import(path string) (*types.Package, error) {
	if imported := p.checked[cmp.Or(p.ImportMap[path], path)]; imported != nil {
		return imported, nil
	}
	return nil, fmt.Errorf("%s was not listed before %s", path, p.ImportPath)
}

func (p listedPackage) check(t *testing.T, positions *token.FileSet, architecture string) *types.Package {
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		must.Succeed(t, err)
		files = append(files, file)
	}
	config := types.Config{Importer: p, IgnoreFuncBodies: p.DepOnly, Sizes: types.SizesFor("gc", architecture)}
	result, err := config.Check(p.ImportPath, positions, files, nil)
	must.Succeed(t, err)
	return result
}
