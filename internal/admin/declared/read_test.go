package declared

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"
	"golang.org/x/text/encoding/unicode"
	"pgregory.net/rapid"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/testing/must"
)

const sample = `cluster:
  log.retention.ms: 14d
topics:
  "007":
    partitions: 3
    retention: 30d
    compact: true
    configs:
      max.message.bytes: 2MiB
compatibility: FULL
schemas:
  orders-value:
    compatibility: NONE
    type: avro
    text: |
      {
        "type": "string"
      }
users:
  shop:
    password: {env: SHOP_PASSWORD}
    writes: [orders, shop.*]
    reads: [orders]
    groups: [shop]
    transactional-ids: [shop-*]
    allow:
      - {operations: [Describe], cluster: true}
    deny:
      - {operations: [Read], topic: shop.secret, host: 10.0.0.0/8}
quotas:
  - {user: shop, all-clients: true, produce: 10MiB, request-time: 50%}
groups:
  workers:
    share.delivery.backoff.ms: 10s # only Quire has this
`

func read(text string) (*Set, error) { return Read([]string{Stdin}, strings.NewReader(text)) }

func written(t rapid.TB, s *Set) string {
	var out bytes.Buffer
	if err := s.Write(&out); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestSpellingsReadTheSame(t *testing.T) {
	for name, text := range map[string]string{
		"clean":           sample,
		"CRLF":            strings.ReplaceAll(sample, "\n", "\r\n"),
		"byte order mark": "\ufeff" + sample,
		"UTF-16":          must.Get(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(sample)),
		"four spaces":     strings.Replace(strings.ReplaceAll(sample, "  ", "    "), `    "type"`, `  "type"`, 1),
		"documents":       "---\n" + strings.Replace(sample, "users:", "---\n# the users\n\nusers:", 1) + "---\n",
		"declared twice":  sample + "---\n" + sample,
		"other key styles": strings.NewReplacer(
			"partitions", "Partitions", "transactional-ids", "transactional_ids", "all-clients", "allClients",
		).Replace(sample),
		"other values": strings.NewReplacer(
			"true", "Yes", "30d", "720h", `"007"`, "007", "[shop]", "shop", "FULL", "full", "2MiB", "2097152",
		).Replace(sample),
		"anchors": "x-usual: &usual {partitions: 3, retention: 1d}\n" + strings.Replace(sample, "partitions: 3", "<<: *usual", 1),
	} {
		if s, err := read(text); err != nil {
			t.Errorf("%s: %v", name, err)
		} else if diff := cmp.Diff(sample, written(t, s)); diff != "" {
			t.Errorf("%s:\n%s", name, diff)
		}
	}
}

func TestMistakesNameTheirLine(t *testing.T) {
	for text, want := range map[string]string{
		"":                                "is empty",
		"topic:\n  a: {}":                 `:1: a file has no key "topic"; did you mean topics?`,
		"topics:\n  a:\n    partitons: 3": `:3: a topic has no key "partitons"; did you mean partitions?`,
		"topics:\n  a:\n    replication-factor: 3":               "did you mean replicas?",
		"topics:\n  a:\n    retention.ms: 3":                     "put it below configs",
		"topics:\n  a:\n    partitions: many":                    ":3: partitions must be a whole number",
		"topics:\n  a:\n    partitions:":                         ":3: partitions has no value",
		"topics:\n  a:\n    retention: 30":                       "needs a unit",
		"topics:\n  a:\n    retention: 1M":                       "not a duration",
		"topics:\n  a:\n  partitions: 3":                         ":3: partitions must have lines",
		"topics:\n  a:\n\tpartitions: 3":                         ":3: the line is indented with a tab",
		"topics:\n  a: {}\n  a: {}":                              ":3: a is on line 2 too",
		"topics:\n  a: {configs: {retension.ms: 1}}":             "did you mean retention.ms?",
		"topics:\n  a: {absent: true, partitions: 1}":            "remove its other keys",
		"topics:\n  a: {absent: maybe}":                          "true or false",
		"topics:\n  _schemas: {absent: true}":                    "internal topic",
		"topics:\n  a b: {}":                                     "Topic name is invalid",
		"topics: {a: {}}\n---\ntopics: {a: {partitions: 2}}":     ":3: topic a is declared differently at standard input:1",
		"cluster: {node.id: 1}":                                  "cannot change while a node runs",
		"cluster: {ssl.key.password: hunter2}":                   "is a secret",
		"users:\n  a:\n  b: {}":                                  ":2: user a has nothing below it",
		"users:\n  a: {password: hunter2}":                       ":2: a password does not stand in the file",
		"users:\n  a: {password: {hunter2}}":                     "a password does not stand in the file",
		"users:\n  a: {password: {env: hunter2!}}":               "a password does not stand in the file",
		"users:\n  a: {password: *hunter2}":                      ":2: no anchor",
		"users:\n  a:\n    reads: [*]":                           `:3: put * in quotes`,
		"users:\n  a:\n    reads: x, y":                          "write several as a list",
		"users:\n  a:\n    reads: [a*b]":                         "would match nothing",
		"users:\n  a:\n    allow: {topic: x}":                    "needs operations",
		"users:\n  a:\n    allow: {group: x, operations: Write}": `no operation "Write"`,
		"users:\n  user:a: {}":                                   "did you mean User:a?",
		"quotas: [{produce: 1MiB}]":                              "name a user",
		"quotas: [{user: a, connections: 1}]":                    "only for ip",
		"schemas: {a: {file: missing.avsc}}":                     "missing.avsc",
		"schemas: {a: {compatibility: SOME}}":                    "no level",
		"x-a: &a {<<: *a}\ntopics: *a":                           "refer to themselves",
		"topics:\n  a:\n  configs:":                              ":3: configs would be a topic",
		"topics:\n  a:\u00a0x\n  b: {}":                          ":2: the line has a no-break space",
		"```yaml\ntopics: {}":                                    "Markdown",
		"topics: [":                                              "not valid YAML",
		"topics: {gr\xf6\xdfe: {}}":                              "not UTF-8",

		`schemas: {a: {text: '"int"', references: {x: a}}}`:         "lead back to it",
		"topics: {a: {retention: 1d, configs: {retention.ms: 1d}}}": "set twice",
	} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestADirectoryHasItsVisibleFiles(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"a.yaml": "topics: {a: {}}", "team/b.YML": "schemas: {b: {file: b.avsc}}", "team/b.avsc": `"int"`,
		"notes.txt": "[", ".git/c.yaml": "[",
	} {
		path := filepath.Join(dir, name)
		must.Succeed(t, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
	}
	s, err := Read([]string{dir}, nil)
	if err != nil || len(s.Topics) != 1 || s.Subjects["b"].Versions[0].Text != `"int"` {
		t.Errorf("got %+v, %v", s, err)
	}
	if _, err := Read([]string{t.TempDir()}, nil); err == nil {
		t.Error("a directory without files was accepted")
	}
}

func TestWhatIsWrittenIsReadAgain(t *testing.T) {
	odd := []string{
		"a", "*", "a*", "a*b", ".*", "a,b", "default", "null", "~", "1e3", "true", "<<", "a: b", " a", "#a", "é\n", "a:1", "User:a",
	}
	name := rapid.SampledFrom(odd)
	rapid.Check(t, func(t *rapid.T) {
		s := NewSet()
		principal := "User:" + name.Draw(t, "user")
		var u User
		for range rapid.IntRange(0, 12).Draw(t, "ACLs") {
			a := client.ACL{}
			a.Type = rapid.SampledFrom(slices.Sorted(maps.Keys(manage.Supported))).Draw(t, "type")
			a.Name = name.Draw(t, "name")
			a.Pattern = rapid.SampledFrom([]kmsg.ACLResourcePatternType{literal, prefixed}).Draw(t, "pattern")
			if a.Type == acl.Cluster {
				a.Name = acl.ClusterName
			}
			a.Principal, a.Host = principal, rapid.SampledFrom([]string{"*", "*", "::1", "a.example"}).Draw(t, "host")
			a.Permission = kmsg.ACLPermissionType(rapid.IntRange(2, 3).Draw(t, "permission"))
			for _, op := range rapid.SliceOfN(rapid.IntRange(2, 10), 1, 6).Draw(t, "operations") {
				a.Operation = kmsg.ACLOperation(op)
				u.ACLs = append(u.ACLs, a)
			}
		}
		s.Users[principal] = User{ACLs: manage.SortACLs(u.ACLs)}
		number := func(least int64) *string { return new(fmt.Sprint(rapid.Int64Min(least).Draw(t, "number"))) }
		configs := Configs{
			retentionKey: number(-1), "retention.bytes": number(-1), "segment.ms": nil,
			policyKey: new(rapid.SampledFrom([]string{"delete", "compact", "compact,delete"}).Draw(t, "policy")),
		}
		for _, key := range slices.Sorted(maps.Keys(configs)) {
			if rapid.Bool().Draw(t, "omitted") {
				delete(configs, key)
			}
		}
		s.Topics["1e3"] = Topic{Partitions: 2, Configs: configs}
		topic := rapid.SampledFrom([]string{"default", "null", "1"}).Draw(t, "text")
		s.Groups[name.Draw(t, "group")] = Configs{"errors.deadletterqueue.topic.name": &topic}
		entity := manage.QuotaEntity{manage.QuotaClient: new(name.Draw(t, "client"))}
		q := Quota{entity, map[string]*float64{"producer_byte_rate": new(1536.0)}}
		s.Quotas[q.Name()] = q
		reference := Reference{name.Draw(t, "import"), name.Draw(t, "subject"), rapid.IntRange(0, 2).Draw(t, "version")}
		s.Subjects["s"] = Subject{Versions: []Schema{
			{sr.TypeJSON, "{}", nil}, {sr.TypeProtobuf, " message A {}\n\n", []Reference{reference}},
		}}

		text := written(t, s)
		again, err := read(text)
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		if diff := cmp.Diff(s, again, cmpopts.IgnoreUnexported(Set{}), cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("%s\n%s", diff, text)
		}
	})
}

func TestEachDefinitionOfTheJSONSchemaExists(t *testing.T) {
	text := string(must.Get(json.Marshal(JSONSchema())))
	definitions := JSONSchema().(object)["definitions"].(object)
	for _, after := range strings.Split(text, `"#/definitions/`)[1:] {
		if name, _, _ := strings.Cut(after, `"`); definitions[name] == nil {
			t.Errorf("there is no definition %s", name)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(sample)
	f.Add("x-a: &a {partitions: 1}\ntopics: {a: {<<: [*a, *a]}, b: *a}")
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(strings.ToLower(folded.Replace(text)), "file") || strings.Contains(text, `\`) {
			t.Skip("it could name any file of this machine")
		}
		s, err := read(text)
		if err != nil {
			return
		}
		first := written(t, s)
		if _, err := read(first); err != nil && !strings.Contains(strings.ToLower(text), "absent") {
			t.Fatalf("%v\n%s", err, first)
		}
	})
}
