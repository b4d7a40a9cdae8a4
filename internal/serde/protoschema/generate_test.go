package protoschema_test

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"

	"github.com/quire-log/quire/internal/serde/schema"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/schemajudge"
)

// A node is a declaration of a generated schema. The generator shares no code with the package.
type node struct {
	kind             string // file, message, enum, oneof, field, group, or "" for a statement that is only text
	name, label, typ string
	number           int
	text             string // a field's options, or the whole statement
	members          []*node
}

func (n *node) String() string {
	var body strings.Builder
	for _, m := range n.members {
		body.WriteString(m.String())
	}
	switch n.kind {
	case "":
		return n.text
	case "file":
		return n.text + body.String()
	case "oneof":
		if len(n.find("", "field")) == 0 {
			return ""
		}
	case "field":
		return fmt.Sprintf("%s %s %s=%d%s;", n.label, n.typ, n.name, n.number, n.text)
	case "group":
		return fmt.Sprintf("%s group %s=%d{%s}", n.label, n.name, n.number, &body)
	}
	return fmt.Sprintf("%s %s{%s}\n", n.kind, n.name, &body)
}

// A place is a node with its parent and its full name.
type place struct {
	*node
	parent *node
	path   string
}

func (n *node) find(path string, kinds ...string) (found []place) {
	for _, m := range n.members {
		if slices.Contains(kinds, m.kind) {
			found = append(found, place{m, n, path + "." + m.name})
		}
		if m.kind == "message" || m.kind == "oneof" {
			found = append(found, m.find(path+"."+m.name, kinds...)...)
		}
	}
	return found
}

func (p place) remove() {
	p.parent.members = slices.DeleteFunc(p.parent.members, func(n *node) bool { return n == p.node })
}

// A generator makes one schema with its references, and changes them.
type generator struct {
	*rand.Rand
	files    []*node // each may use those before it, and the last is the schema; a file's name is its package with a leading dot
	file     *node   // the one being made or changed
	isProto3 bool
	serial   int
}

func pick[T any](g *generator, items ...T) T { return items[g.IntN(len(items))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) next() int {
	g.serial++
	return g.serial
}

func (g *generator) insert(parent *node, n *node) {
	parent.members = slices.Insert(parent.members, g.IntN(len(parent.members)+1), n)
}

func (g *generator) statement(parent *node, format string, args ...any) {
	g.insert(parent, &node{text: fmt.Sprintf(format, args...)})
}

const customOptions = `import "google/protobuf/descriptor.proto";
message Opt{optional int32 n=1; repeated string s=2; optional Opt o=3;}
extend google.protobuf.FieldOptions{optional Opt one=5001; repeated Opt many=5000;}
extend google.protobuf.MessageOptions{optional double num=5000;}`

func (g *generator) addFile() {
	g.file = &node{kind: "file", name: pick(g, "", ".shop", ".shop", ".shop.v1", ".other"), text: `syntax="proto3";`}
	if !g.isProto3 {
		g.file.text = pick(g, `syntax = 'proto2';`, "// no syntax\n")
	}
	for i := range g.files {
		g.statement(g.file, `import %s"r%d.proto";`, pick(g, "", "", "public "), i)
	}
	g.files = append(g.files, g.file)
	g.statement(g.file, `import "google/protobuf/timestamp.proto";import "confluent/type/decimal.proto";`)
	for range 1 + g.IntN(2) {
		g.addMessage(g.file, 0)
	}
	if g.oneIn(2) {
		g.addEnum(g.file)
	}
	for _, m := range g.file.find("", "message") {
		for range g.IntN(3) {
			g.insert(m.node, g.field(m.node))
		}
		for g.oneIn(4) {
			g.addOneof(m.node)
		}
		g.decorate(m)
	}
	g.addOptions(g.file, "file")
	if len(g.files) == 1 && g.oneIn(3) {
		g.statement(g.file, customOptions)
	}
}

// typeName makes a name that is new in its scope, and often that of a type in another scope.
func (g *generator) typeName(parent *node) string {
	name := pick(g, "A", "B", "C", "Item")
	isTaken := slices.ContainsFunc(parent.members, func(n *node) bool { return n.name == name })
	if isTaken || parent.kind == "file" {
		name += fmt.Sprint(g.next())
	}
	return name
}

func (g *generator) addMessage(parent *node, depth int) {
	m := &node{kind: "message", name: g.typeName(parent)}
	g.insert(parent, m)
	for depth < 2 && g.oneIn(4) {
		g.addMessage(m, depth+1)
	}
	if g.oneIn(5) {
		g.addEnum(m)
	}
}

func (g *generator) addEnum(parent *node) {
	e := &node{kind: "enum", name: g.typeName(parent)}
	for i := range 1 + g.IntN(3) {
		g.statement(e, "V%d=%s%s;", g.next(), pick(g, fmt.Sprint(i), fmt.Sprint(i), "-1", "0x10"), g.brackets("enum_value", nil))
	}
	if g.oneIn(5) {
		g.statement(e, "%s", pick(g, "reserved 30,20 to 25;", `reserved "Z","Y";`, "reserved 100 to max;", "option allow_alias=true;"))
	}
	g.addOptions(e, "enum")
	g.insert(parent, e)
}

func (g *generator) addOneof(m *node) {
	o := &node{kind: "oneof", name: fmt.Sprint("o", g.next())}
	for range 1 + g.IntN(3) {
		g.insert(o, g.field(o))
	}
	g.addOptions(o, "oneof")
	g.insert(m, o)
}

// decorate adds the rarer declarations for a message.
func (g *generator) decorate(m place) {
	if strings.HasSuffix(m.name, "Entry") {
		return
	}
	g.addOptions(m.node, "message")
	name := g.file.name + m.path
	switch g.IntN(24) {
	case 0, 1:
		g.statement(m.node, "%s", pick(g, "reserved 930,920 to 925, 926 to 926;", "reserved 9000 to max;"))
		g.statement(m.node, "%s", pick(g, `reserved "z","y";`, "reserved 900;", "/* a comment */\n", ";"))
	case 2:
		g.statement(m.node, "extensions %s%s;", pick(g, "1000 to 2000", "1500 to max,1000 to 1400,999", "1000 to 1200,1300 to 1300"),
			g.brackets("range", nil))
		for range 3 {
			g.statement(pick(g, g.file, m.node), "extend %s{optional %s x%d=%d;}", name, g.fieldType(), g.next(), 1200-g.serial)
		}
	case 3:
		g.statement(g.file, "service S%d{rpc B(%s) returns(stream %s); rpc A(stream %s) returns(%s){%s} %s}", g.next(),
			name, name[1:], name[1:], name,
			pick(g, "", "option idempotency_level=IDEMPOTENT;option (a)=1;"), pick(g, "", "option deprecated=true;"))
	case 4:
		for range 2 {
			group := &node{kind: "group", label: pick(g, "optional", "repeated"), name: g.typeName(m.node) + "G", number: 800 + g.IntN(99)}
			group.members = []*node{g.field(group), g.field(group)}
			g.insert(m.node, group)
		}
	case 5, 6: // a map as a descriptor has it
		entry := fmt.Sprintf("F%dEntry", g.next())
		g.insert(m.node, &node{kind: "field", label: "repeated", typ: entry, name: fmt.Sprint("f", g.serial), number: g.serial})
		g.insert(m.node, &node{kind: "message", name: entry, members: []*node{
			{text: "option map_entry=true;"},
			{kind: "field", label: "optional", typ: "string", name: "key", number: 1},
			{kind: "field", label: "optional", typ: g.fieldType(), name: "value", number: 2},
		}})
	}
}

func (g *generator) fieldType() string {
	if g.oneIn(12) {
		return pick(g, "google.protobuf.Timestamp", ".google.protobuf.Timestamp", "confluent.type.Decimal")
	}
	file := pick(g, g.files[:slices.Index(g.files, g.file)+1]...)
	types := slices.DeleteFunc(file.find("", "message", "enum"), func(p place) bool { return strings.HasSuffix(p.name, "Entry") })
	if len(types) == 0 || g.oneIn(2) {
		return pick(g, strings.Fields(`int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool float double
			string string bytes`)...)
	}
	t := pick(g, types...)
	name := file.name + t.path
	if file.name == g.file.name && g.oneIn(2) {
		return t.path[1:]
	}
	return pick(g, name, name[1:])
}

func (g *generator) label(parent *node) string {
	switch {
	case parent.kind == "oneof":
		return ""
	case g.isProto3:
		return pick(g, "", "", "optional", "repeated")
	}
	return pick(g, "optional", "optional", "required", "repeated")
}

func (g *generator) field(parent *node) *node {
	f := &node{kind: "field", label: g.label(parent), typ: g.fieldType(), number: g.next()}
	f.name = fmt.Sprint(pick(g, "f", "f", "my_f", "myF"), f.number)
	var own []string
	if parent.kind == "message" && g.oneIn(8) {
		f.label, f.typ = "", fmt.Sprintf("map<%s,%s>", pick(g, "string", "int32", "sint64", "bool"), f.typ)
	} else if f.label == "optional" && !g.isProto3 {
		switch f.typ {
		case "string":
			own = append(own, "default="+g.quoted())
		case "int32", "int64", "sint32":
			own = append(own, "default="+pick(g, "0", "-5", "0x1F", "017"))
		case "float", "double":
			own = append(own, "default="+pick(g, g.decimal(), "inf", "-inf", "nan"))
		}
	}
	if g.oneIn(12) {
		own = append(own, fmt.Sprintf(`json_name="j%d"`, f.number))
	}
	f.text = g.brackets("field", own)
	return f
}

func (g *generator) quoted() string {
	return pick(g, `"a"`, `""`, `'it"s'`, `"it's\n\t\\"`, `"é" "世"`, `"\x41\101\303"`, `"a // b"`)
}

func (g *generator) decimal() string {
	return pick(g, "1.50", "-2.", "1e3", "2.5E-2", fmt.Sprintf("%d.%d", g.IntN(1<<g.IntN(30)), g.IntN(1<<g.IntN(30))))
}

func (g *generator) value(depth int) string {
	switch g.IntN(5 - 2*min(depth/2, 1)) {
	case 0:
		return g.quoted()
	case 1:
		return pick(g, "1", "-7", "0xff", g.decimal())
	case 2:
		return pick(g, "true", "false", "RED")
	}
	var members []string
	for range g.IntN(4) {
		v := g.value(depth + 1)
		members = append(members, pick(g, "s", "n", "o", "[one]")+":"+pick(g, v, v, v, "[]", "["+v+"]", "["+v+","+g.value(depth+1)+"]"))
	}
	return "{" + strings.Join(members, pick(g, " ", ",", ";")) + "}"
}

func (g *generator) options(kind string) (options []string) {
	if !g.oneIn(9) {
		return nil
	}
	standard := map[string][]string{
		"file":  {"java_package=" + g.quoted(), "java_multiple_files=true", "optimize_for=CODE_SIZE", `go_package="a/b;c"`},
		"field": {"deprecated=true", "debug_redact=false", "ctype=CORD", "lazy=false"},
		"range": {"verification=UNVERIFIED"}, "oneof": {"(a)=1"},
	}[kind]
	if standard == nil {
		standard = []string{"deprecated=true"}
	}
	for range 1 + g.IntN(3) {
		meta := "(confluent." + kind + "_meta)" + pick(g, ".doc="+g.quoted(), `.tags="PII"`, `={tags:["b","a"] doc:"d"}`,
			`={params:[{key:"scale",value:"2"},{value:"9",key:"precision"}]}`)
		custom := pick(g, "(one)", "(one)", "(many)", "(num)", "(one).n", "(one).o.s", "(shop.one).s", "(lost.a)", "(lost).b.c")
		options = append(options, pick(g, meta, custom+"="+g.value(0), pick(g, standard...)))
	}
	return options
}

func (g *generator) addOptions(parent *node, kind string) {
	for _, o := range g.options(kind) {
		g.statement(parent, "option %s;", o)
	}
}

func (g *generator) brackets(kind string, own []string) string {
	if own = append(own, g.options(kind)...); len(own) == 0 {
		return ""
	}
	return "[" + strings.Join(own, ",") + "]"
}

func (g *generator) version() (v schemajudge.Version) {
	for i, f := range g.files {
		if v.Text != "" {
			v.References = append(v.References, schema.Source{Name: fmt.Sprintf("r%d.proto", i-1), Text: v.Text})
		}
		if v.Text = f.String(); f.name != "" {
			v.Text += "package " + f.name[1:] + ";"
		}
	}
	return v
}

// generatePair makes a schema, and up to three changes to it or to its references.
func generatePair(seed, i uint64) schemajudge.Pair {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, i))}
	g.isProto3 = !g.oneIn(3)
	for range pick(g, 1, 1, 1, 1, 1, 2, 2, 3) {
		g.addFile()
	}
	pair := schemajudge.Pair{Name: fmt.Sprint(i), Earlier: g.version()}
	for count := 1 + g.IntN(3); count > 0; {
		g.file = pick(g, pick(g, g.files...), g.files[len(g.files)-1])
		c := pick(g, changes...)
		if places := g.file.find("", c.kind); len(places) > 0 {
			c.apply(g, pick(g, places...))
			pair.Name += ", " + c.name
			count--
		} else if len(g.file.find("", "message")) == 0 {
			break
		}
	}
	pair.New = g.version()
	if g.oneIn(5) {
		pair.Earlier = asDescriptors(pair.Earlier)
	}
	if g.oneIn(10) {
		pair.New = asDescriptors(pair.New)
	}
	if g.oneIn(5) {
		pair.Formats = formats
	}
	return pair
}

var formats = []string{"serialized", "ignore_extensions"}

// asDescriptors returns a version as Python's serializer sends it. It keeps a text that protoc cannot parse.
func asDescriptors(v schemajudge.Version) schemajudge.Version {
	convert := func(text string) string {
		tree, err := parser.Parse("a.proto", strings.NewReader(text), reporter.NewHandler(nil))
		if err != nil {
			return text
		}
		result, err := parser.ResultFromAST(tree, false, reporter.NewHandler(nil))
		if err != nil {
			return text
		}
		must.Get(options.InterpretUnlinkedOptions(result))
		return base64.StdEncoding.EncodeToString(must.Get(proto.Marshal(result.FileDescriptorProto())))
	}
	converted := schemajudge.Version{Text: convert(v.Text)}
	for _, r := range v.References {
		converted.References = append(converted.References, schema.Source{Name: r.Name, Text: convert(r.Text)})
	}
	return converted
}

// changes are the kinds of change. Each applies to a random node of its kind.
var changes = []struct {
	name, kind string
	apply      func(*generator, place)
}{
	{"add field", "message", func(g *generator, p place) { g.insert(p.node, g.field(p.node)) }},
	{"remove field", "field", func(_ *generator, p place) { p.remove() }},
	{"rename field", "field", func(_ *generator, p place) { p.name += "x" }},
	{"renumber field", "field", func(g *generator, p place) { p.number = pick(g, g.next(), 1+g.IntN(g.serial)) }},
	{"change type", "field", func(g *generator, p place) { p.typ, p.label, p.text = g.fieldType(), g.label(p.parent), "" }},
	{"change only type", "field", func(g *generator, p place) {
		if key, _, isMap := strings.Cut(p.typ, ","); isMap {
			p.typ = pick(g, key, "map<int64") + "," + g.fieldType() + ">"
		} else {
			p.typ, p.text = g.fieldType(), ""
		}
	}},
	{"change label", "field", func(g *generator, p place) {
		if !strings.HasPrefix(p.typ, "map<") {
			p.label = g.label(p.parent)
		}
	}},
	{"replace field", "field", func(g *generator, p place) {
		number := p.number
		*p.node = *g.field(p.parent)
		p.number = number
	}},
	{"add oneof", "message", func(g *generator, p place) { g.addOneof(p.node) }},
	{"remove oneof", "oneof", func(_ *generator, p place) { p.remove() }},
	{"rename oneof", "oneof", func(_ *generator, p place) { p.name += "x" }},
	{"add to oneof", "oneof", func(g *generator, p place) { g.insert(p.node, g.field(p.node)) }},
	{"move into oneof", "oneof", func(g *generator, p place) { g.moveFields(p.parent, p.node) }},
	{"move into new oneof", "message", func(g *generator, p place) {
		o := &node{kind: "oneof", name: fmt.Sprint("o", g.next())}
		o.members = []*node{g.field(o)}
		g.moveFields(p.node, o)
		g.insert(p.node, o)
	}},
	{"move out of oneof", "oneof", func(g *generator, p place) { g.moveFields(p.node, p.parent) }},
	{"add message", "message", func(g *generator, p place) { g.addMessage(pick(g, p.node, p.parent), 1) }},
	{"remove message", "message", func(_ *generator, p place) { p.remove() }},
	{"move message", "message", func(g *generator, p place) {
		p.remove()
		g.insert(pick(g, p.parent, g.file, g.files[0]), p.node)
	}},
	{"message to enum", "message", func(g *generator, p place) {
		p.kind, p.members = "enum", []*node{{text: fmt.Sprintf("V%d=0;", g.next())}}
	}},
	{"add enum", "message", func(g *generator, p place) { g.addEnum(p.node) }},
	{"change enum", "enum", func(g *generator, p place) { p.members = []*node{{text: fmt.Sprintf("V%d=0;", g.next())}} }},
	{"enum to message", "enum", func(_ *generator, p place) { p.kind, p.members = "message", nil }},
	{"decorate", "message", func(g *generator, p place) { g.decorate(p) }},
	{"change package", "message", func(g *generator, _ place) {
		from, to := g.file.name+".", g.file.name+".next."
		for _, f := range g.files {
			for _, p := range f.find("", "field") {
				if from != "." {
					p.typ = strings.Replace(p.typ, from[1:], to[1:], 1)
				}
			}
		}
		g.file.name += ".next"
	}},
}

// moveFields moves some fields from anywhere inside a message or a oneof, but leaves no oneof empty.
func (g *generator) moveFields(from, to *node) {
	for _, p := range from.find("", "field") {
		isDirect := p.parent == from || (p.parent.kind == "oneof" && slices.Contains(from.members, p.parent))
		isLast := p.parent.kind == "oneof" && len(p.parent.find("", "field")) == 1
		isMap := strings.HasPrefix(p.typ, "map<") || strings.HasSuffix(p.typ, "Entry")
		if isDirect && !isLast && !isMap && g.oneIn(2) {
			p.remove()
			p.label = g.label(to)
			g.insert(to, p.node)
		}
	}
}
