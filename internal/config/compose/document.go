package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// A document is the text of a YAML file, and edits to it. The parser only says where things are. keeps I1
type document struct {
	lines   []string
	deleted map[int]bool       // by index of a line
	added   map[int][]addition // after the line of that index
}

// An addition is a new line, and the column of the entry that it follows.
type addition struct {
	line   string
	column int
}

// An entry is a key of a mapping with its value, or an item of a list.
type entry struct {
	name       string
	key, value *yaml.Node // key is nil in a list
	inherited  bool       // through an alias or a merge
}

func resolve(n *yaml.Node) *yaml.Node {
	if n != nil && n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// entries lists a mapping with what it merges, or a list whose items are NAME or NAME=VALUE. The file must have been decoded
// once, which refuses cycles and excessive aliases.
func entries(n *yaml.Node) (all []entry) {
	if n == nil {
		return nil
	}
	inherited := n.Kind == yaml.AliasNode
	if n = resolve(n); n.Kind == yaml.SequenceNode {
		for _, item := range n.Content {
			name, _, _ := strings.Cut(resolve(item).Value, "=")
			all = append(all, entry{name: name, value: item, inherited: inherited})
		}
		return all
	}
	var merged []*yaml.Node
	for i := 0; i+1 < len(n.Content); i += 2 {
		switch key, value := n.Content[i], n.Content[i+1]; {
		case key.Tag != "!!merge":
			all = append(all, entry{key.Value, key, value, inherited})
		case resolve(value).Kind == yaml.SequenceNode:
			merged = resolve(value).Content
		default:
			merged = []*yaml.Node{value}
		}
	}
	for _, m := range merged {
		for _, e := range entries(m) {
			if e.inherited = true; find(all, e.name).value == nil {
				all = append(all, e)
			}
		}
	}
	return all
}

// find returns the last entry of a name, or the zero entry.
func find(all []entry, name string) entry {
	for _, e := range slices.Backward(all) {
		if e.name == name {
			return e
		}
	}
	return entry{}
}

// text returns a scalar value. known is false for a variable that takes its value from the shell.
func (e entry) text() (value string, known bool) {
	switch n := resolve(e.value); {
	case n == nil:
		return "", true
	case e.key != nil:
		return n.Value, n.Tag != "!!null"
	default:
		_, value, known = strings.Cut(n.Value, "=")
		return value, known
	}
}

// span returns the indexes of an entry's first and last line in a block, and its indentation.
func (d *document) span(e entry) (first, last int, indent string) {
	first = cmp.Or(e.key, e.value).Line - 1
	margin := func(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }
	for e.key == nil && first > 0 && !strings.HasPrefix(strings.TrimSpace(d.lines[first]), "-") { // an item may begin below its hyphen
		first--
	}
	depth := margin(d.lines[first])
	last = first
	for i := first + 1; i < len(d.lines); i++ {
		switch text := strings.TrimSpace(d.lines[i]); {
		case text == "" || text[0] == '#':
		case margin(d.lines[i]) > depth, margin(d.lines[i]) == depth && e.key != nil && (strings.HasPrefix(text, "- ") || text[0] == ']' || text[0] == '}'):
			last = i
		default:
			return first, last, d.lines[first][:depth]
		}
	}
	return first, last, d.lines[first][:depth]
}

// replace puts lines in the place of an entry, at its indentation.
func (d *document) replace(e entry, lines ...string) {
	first, last, _ := d.span(e)
	for i := first; i <= last; i++ {
		d.deleted[i] = true
	}
	d.addAfter(e, lines...)
}

func (d *document) addAfter(e entry, lines ...string) {
	_, last, indent := d.span(e)
	for _, line := range lines {
		d.added[last] = append(d.added[last], addition{indent + line, cmp.Or(e.key, e.value).Column})
	}
}

func isBlock(n *yaml.Node) bool {
	return n != nil && (n.Kind == yaml.MappingNode || n.Kind == yaml.SequenceNode) && n.Style&yaml.FlowStyle == 0 && len(n.Content) > 0
}

// lastOf returns the entry that ends a block.
func lastOf(block *yaml.Node) entry {
	e := entry{value: block.Content[len(block.Content)-1]}
	if block.Kind == yaml.MappingNode {
		e.key = block.Content[len(block.Content)-2]
	}
	return e
}

// put sets an entry of a block mapping to lines. They override one that is inherited.
func (d *document) put(block *yaml.Node, name string, lines ...string) {
	if e := find(entries(block), name); e.value != nil && !e.inherited {
		d.replace(e, lines...)
	} else {
		d.addAfter(lastOf(block), lines...)
	}
}

// oneLine writes a value in flow style, without its anchors and comments.
func oneLine(n *yaml.Node) string {
	if n = resolve(n); n.Kind == yaml.ScalarNode {
		if n.Tag == "!!str" {
			return quote(n.Value)
		}
		return cmp.Or(n.Value, "null")
	}
	var parts []string
	for _, e := range entries(n) {
		if e.key == nil {
			parts = append(parts, oneLine(e.value))
		} else {
			parts = append(parts, quote(e.name)+": "+oneLine(e.value))
		}
	}
	if n.Kind == yaml.SequenceNode {
		return "[" + strings.Join(parts, ", ") + "]"
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// quote writes a string on one line, in quotes unless it reads the same without.
func quote(text string) string {
	var read map[string]any
	if err := yaml.Unmarshal([]byte("k: "+text), &read); err == nil && read["k"] == text && !strings.ContainsAny(text, " \n") {
		return text
	}
	return fmt.Sprintf("%q", text) // YAML has Go's escapes
}

// comment returns the comment at the end of an entry's line, with a space before it.
func (e entry) comment() string {
	if e.value == nil || e.inherited || e.value.LineComment == "" {
		return ""
	}
	return " " + e.value.LineComment
}

func (d *document) String() string {
	var out []string
	for i, line := range d.lines {
		if !d.deleted[i] {
			out = append(out, line)
		}
		slices.SortStableFunc(d.added[i], func(a, b addition) int { return b.column - a.column }) // inner blocks end first
		for _, a := range d.added[i] {
			out = append(out, a.line)
		}
	}
	return strings.Join(out, "\n")
}
