package settings

import (
	"cmp"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/testing/must"
)

// keeps I1. TestInertIsTrue takes a key that is named here for one that acts, so a field that nobody reads would deceive it.
func TestEveryFieldIsRead(t *testing.T) {
	selected, settings := checkNode(t)
	var walk func(s types.Type)
	walk = func(s types.Type) {
		group := s.Underlying().(*types.Struct)
		for i := range group.NumFields() {
			f, key := group.Field(i), reflect.StructTag(group.Tag(i)).Get("key")
			if !selected[f] {
				t.Errorf("package node does not read %s, the field of %s", f.Name(), cmp.Or(key, "a group"))
			}
			if key == "" {
				walk(f.Type())
			} else if o, known := config.Lookup(config.Broker(), key); !known || o.Inert() {
				t.Errorf("%s is not a broker setting that acts", key)
			}
		}
	}
	for _, name := range []string{"Static", "Dynamic", "Login"} {
		walk(settings.Scope().Lookup(name).Type())
	}
}

// checkNode type-checks package node. It returns the fields that node selects, and this package as node sees it.
func checkNode(t *testing.T) (selected map[types.Object]bool, settings *types.Package) {
	list := func(args ...string) []string {
		// With the tags of make test, the packages are compiled already.
		cmd := exec.Command("go", slices.Concat([]string{"list", "-tags", "invariants,synctests"}, args, []string{".."})...)
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		must.Succeed(t, err)
		return strings.Split(strings.TrimSpace(string(out)), "\n")
	}
	exports := map[string]string{}
	for _, line := range list("-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}") {
		path, file, _ := strings.Cut(line, " ")
		exports[path] = file
	}
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range list("-f", `{{join .GoFiles "\n"}}`) {
		file, err := parser.ParseFile(positions, filepath.Join("..", name), nil, 0)
		must.Succeed(t, err)
		files = append(files, file)
	}
	imports := importer.ForCompiler(positions, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	info := types.Info{Selections: map[*ast.SelectorExpr]*types.Selection{}}
	_, err := (&types.Config{Importer: imports}).Check("node", positions, files, &info)
	must.Succeed(t, err)
	selected = map[types.Object]bool{}
	for _, s := range info.Selections {
		selected[s.Obj()] = true
	}
	settings, err = imports.Import(reflect.TypeFor[Static]().PkgPath())
	must.Succeed(t, err)
	return selected, settings
}

func TestParse(t *testing.T) {
	file := map[string]string{
		"node.id": "7", "quota.window.size.seconds": "3", "metadata.max.retention.ms": "-5", "controller.quorum.fetch.timeout.ms": "900",
		"delegation.token.secret.key": "secret", "log.cleaner.threads": "2", "num.replica.fetchers": "2",
		"connections.max.reauth.ms": "1", "listener.name.a.connections.max.reauth.ms": "2", "listener.name.a.plain.connections.max.reauth.ms": "3",
	}
	layers := config.Layers{
		Static:         file,
		DynamicDefault: map[string]string{"log.cleaner.threads": "3", "num.replica.fetchers": "not a number"},
		DynamicBroker:  map[string]string{"log.cleaner.threads": "4"},
	}
	s, d := Parse[Static](layers), Parse[Dynamic](layers)
	for what, c := range map[string][2]any{
		"a nullable number":   {*s.NodeID, int32(7)},
		"null":                {s.Broker.Rack, (*string)(nil)},
		"a default":           {s.Replica.LagMax, 30 * time.Second},
		"seconds":             {s.Quota.Window, 3 * time.Second},
		"a negative time":     {s.Metadata.Retention, -time.Millisecond},
		"ifset, set":          {s.Quorum.FetchTimeout, 900 * time.Millisecond},
		"ifset, not set":      {s.Quorum.ElectionTimeout, time.Duration(0)},
		"a secret":            {s.Security.TokenSecret, "secret"},
		"the strongest layer": {d.Cleaner.Threads, 4},
		"a bad stored value":  {d.ReplicaFetchers, 2},
		"no override":         {ParseLogin(file, "B", "PLAIN").SessionMax, time.Millisecond},
		"a listener's value":  {ParseLogin(file, "A", "GSSAPI").SessionMax, 2 * time.Millisecond},
		"a mechanism's value": {ParseLogin(file, "A", "PLAIN").SessionMax, 3 * time.Millisecond},
	} {
		if c[0] != c[1] {
			t.Errorf("%s: %v, want %v", what, c[0], c[1])
		}
	}
}

func TestAStoredLimitOfZeroConnectionsIsIgnored(t *testing.T) {
	l := config.Layers{DynamicBroker: map[string]string{"max.connections": "0"}, Static: map[string]string{"max.connections": "7"}}
	if got := ConnectionLimits(l, nil).Max; got != 7 {
		t.Errorf("the limit is %d", got)
	}
}

func TestOnlyAnotherValueThanTheDefaultFixesASocketBuffer(t *testing.T) {
	for value, want := range map[string][3]int{"102400": {0, 0, 102400}, "65536 ": {65536, 65536, 0}, "-1": {-1, -1, -1}} {
		s := Parse[Static](config.Layers{Static: map[string]string{
			"socket.send.buffer.bytes": value, "socket.receive.buffer.bytes": value, "replica.socket.receive.buffer.bytes": value,
		}})
		if got := [3]int{s.Network.SendBuffer, s.Network.ReceiveBuffer, s.Replica.ReceiveBuffer}; got != want {
			t.Errorf("%q gives the sizes %v, want %v", value, got, want)
		}
	}
}
