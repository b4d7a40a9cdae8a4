package settings

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/config"
)

// keeps I1. TestInertIsTrue takes a key that is named here for one that acts, so a field that nobody reads would deceive it.
func TestEveryFieldIsRead(t *testing.T) {
	files, err := filepath.Glob("../*.go")
	if err != nil {
		t.Fatal(err)
	}
	var source []byte
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		source = append(source, text...)
	}
	var walk func(s reflect.Type, path string)
	walk = func(s reflect.Type, path string) {
		for f := range s.Fields() {
			key, selector := f.Tag.Get("key"), path+`\.`+f.Name
			if key == "" {
				walk(f.Type, "("+selector+`|\b`+strings.ToLower(f.Name)+")") // a local variable may hold the group
				continue
			}
			if o, known := config.Lookup(config.Broker(), key); !known || o.Inert() {
				t.Errorf("%s is not a broker setting that acts", key)
			}
			if !regexp.MustCompile(selector + `\b`).Match(source) {
				t.Errorf("package node does not read %s, the field of %s", f.Name, key)
			}
		}
	}
	walk(reflect.TypeFor[Static](), `\b(cfg|c)`) // c is the receiver of node.configuration
	walk(reflect.TypeFor[Dynamic](), `(\bcfg|\bdynamic\([\w.()]+\))`)
	walk(reflect.TypeFor[Login](), `(\bcfg|ParseLogin\(.*\))`)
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
