package avroschema

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A printer prints a schema once, with its attributes in the order of Java's library. keeps I1
type printer struct {
	normalize bool            // print the draft that Normalized parses again
	known     map[string]bool // the types that are printed by name. keeps I7

	text  []byte
	depth int
	at    place
	err   error // the first
}

func newPrinter(referenced []*Type) *printer {
	p := &printer{known: map[string]bool{}}
	for _, t := range referenced {
		p.known[t.Name] = t.IsNamed()
	}
	return p
}

func (p *printer) print(t *Type) (string, error) {
	if p.printType(t, ""); p.err != nil {
		return "", p.err
	}
	return string(p.text), nil
}

func (p *printer) fail(err error) {
	if p.err == nil && err != nil {
		p.err = p.at.errorf("%w", err)
	}
}

func (p *printer) printType(t *Type, namespace string) {
	switch {
	case p.err != nil:
	case t.IsNamed() && p.known[t.Name] && p.normalize:
		p.string(t.Name)
	case t.IsNamed() && p.known[t.Name]:
		p.string(nameIn(namespace, t.Name))
	case t.IsNamed():
		p.printDefinition(t, namespace)
	case t.Kind == "union":
		p.open('[')
		for _, branch := range t.Branches {
			p.printType(branch, namespace)
		}
		p.close(']')
	case t.Item == nil && t.properties() == nil:
		p.string(t.Kind)
	default:
		p.open('{')
		p.member("type").string(t.Kind)
		if t.Item != nil {
			p.member(itemAttribute(t.Kind)).printType(t.Item, namespace)
		}
		p.printTypeProperties(t)
		p.close('}')
	}
}

func (p *printer) printDefinition(t *Type, outerNamespace string) {
	defer func(outer place) { p.at = outer }(p.at)
	p.at = place{typ: t.Name}
	p.known[t.Name] = true
	namespace, short := splitName(t.Name)
	p.open('{')
	if p.normalize { // "error" becomes "record", and a type without a namespace moves into that of the record around it
		p.member("type").string(t.Kind)
		p.member("name").string(t.Name)
	} else {
		p.member("type").value(t.node.Get("type"))
		p.member("name").string(short)
		if namespace != outerNamespace {
			p.member("namespace").string(namespace)
		}
	}
	if doc, ok := textOf(t.node, "doc"); ok && (doc != "" || !p.normalize) {
		p.member("doc").string(doc)
	}
	switch t.Kind {
	case "record":
		p.member("fields").open('[')
		for i := range t.Fields {
			p.at.field = t.Fields[i].Name
			p.printField(&t.Fields[i], namespace)
		}
		p.at.field = ""
		p.close(']')
	case "enum":
		p.member("symbols").strings(t.Symbols)
		if t.hasDefaultSymbol() {
			p.member("default").value(t.node.Get("default"))
		}
	case "fixed":
		p.member("size").value(orderedjson.NewNumber(strconv.Itoa(t.Size)))
	}
	p.printTypeProperties(t)
	aliases := t.aliases
	if !p.normalize {
		aliases = nil
		for _, alias := range t.aliases {
			aliases = append(aliases, nameIn(namespace, alias))
		}
	}
	p.printAliases(aliases)
	p.close('}')
}

func (p *printer) printField(f *Field, namespace string) {
	p.open('{')
	p.member("name").string(f.Name)
	p.member("type").printType(f.Type, namespace)
	if doc, ok := textOf(f.node, "doc"); ok {
		p.member("doc").string(doc)
	}
	if p.normalize && f.Type.Kind == "union" && len(f.Type.Branches) == 0 {
		p.fail(errors.New("the union has no branches"))
	}
	value := f.Default
	if p.normalize && value != nil && !f.hasQuotedNumber() {
		var err error
		value, err = normalValue(value, f.Type)
		p.fail(err)
	}
	if value != nil {
		p.member("default").value(value)
	}
	if f.order != "" {
		p.member("order").string(f.order)
	}
	p.printAliases(f.aliases)
	p.printProperties(f.properties())
	p.close('}')
}

func (p *printer) printAliases(aliases []string) {
	if p.normalize {
		aliases = slices.SortedFunc(slices.Values(aliases), orderedjson.CompareNames)
	}
	if len(aliases) > 0 {
		p.member("aliases").strings(aliases)
	}
}

func (p *printer) printTypeProperties(t *Type) {
	leading := t.leadingProperties(p.normalize)
	for _, name := range leading {
		p.member(name).value(t.node.Get(name))
	}
	p.printProperties(membersExcept(t.properties(), leading))
}

func (p *printer) printProperties(properties *orderedjson.Value) {
	if p.normalize {
		var err error
		properties, err = normalProperties(properties)
		p.fail(err)
	}
	for name, value := range properties.Members() {
		p.member(name).value(value)
	}
}

// separate writes the comma that a value or a member needs after another.
func (p *printer) separate() {
	if len(p.text) == 0 {
		return
	}
	if last := p.text[len(p.text)-1]; last != '{' && last != '[' && last != ':' {
		p.text = append(p.text, ',')
	}
}

func (p *printer) open(bracket byte) {
	p.separate()
	p.text = append(p.text, bracket)
	if p.depth++; p.depth > DepthMax { // keeps I2 and I3
		p.fail(errTooDeep)
	}
}

func (p *printer) close(bracket byte) {
	p.text = append(p.text, bracket)
	p.depth--
}

// member writes the name of a member. Its value must follow.
func (p *printer) member(name string) *printer {
	p.string(name)
	p.text = append(p.text, ':')
	return p
}

func (p *printer) string(s string) {
	p.separate()
	p.text = orderedjson.AppendString(p.text, s)
}

func (p *printer) strings(list []string) {
	p.open('[')
	for _, s := range list {
		p.string(s)
	}
	p.close(']')
}

func (p *printer) value(v *orderedjson.Value) {
	switch v.Kind() {
	case orderedjson.Array:
		p.open('[')
		for _, item := range v.Items() {
			p.value(item)
		}
		p.close(']')
	case orderedjson.Object:
		p.open('{')
		for name, member := range v.Members() {
			p.member(name).value(member)
		}
		p.close('}')
	default:
		p.separate()
		p.text = v.Append(p.text)
	}
}

var errTooDeep = fmt.Errorf("with each type defined at its first use, the JSON is nested more than %d levels deep", DepthMax)
