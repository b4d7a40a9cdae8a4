package declared

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/quire-log/quire/internal/admin/manage"
)

// A reader takes values out of the nodes of one file. It notes each problem and goes on, so that a user sees them all at once.
type reader struct {
	set       *Set
	file, dir string
	problems  []error
	// visitsLeft bounds the expansion of aliases. keeps I4
	visitsLeft int
}

// A field is a member of a mapping, or an item of a list, which then has the name of the list.
type field struct {
	name  string
	line  int
	value *yaml.Node
}

func (f field) isSet() bool { return f.value != nil }

func (f field) isNull() bool { return f.value.ShortTag() == "!!null" }

func (f field) isDefault() bool {
	return f.value.Kind == yaml.ScalarNode && f.value.Style == 0 && strings.EqualFold(f.value.Value, defaultWord)
}

func (r *reader) placeOf(f field) Place { return Place{r.file, f.line} }

func (r *reader) problemf(f field, format string, args ...any) {
	r.problems = append(r.problems, fmt.Errorf("%v: %s", r.placeOf(f), fmt.Sprintf(format, args...)))
}

func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// visit reports whether the children of a node may be read.
func (r *reader) visit(f field) bool {
	had := r.visitsLeft
	if r.visitsLeft -= 1 + len(f.value.Content); r.visitsLeft < 0 && had >= 0 {
		r.problemf(f, "the aliases repeat too much, or refer to themselves")
	}
	return r.visitsLeft >= 0
}

// fields returns the members of a mapping, followed by those that it merges with << and does not have itself.
func (r *reader) fields(f field) (all []field) {
	lines := map[string]int{}
	for pending := []field{f}; len(pending) > 0 && r.visit(pending[0]); pending = pending[1:] {
		mapping := pending[0]
		if mapping.value.Kind != yaml.MappingNode && !mapping.isNull() {
			r.problemf(mapping, "%s must have lines of the form NAME: VALUE below it; check their indentation", mapping.name)
			continue
		}
		own := map[string]bool{}
		for pair := range slices.Chunk(mapping.value.Content, 2) {
			name := resolved(pair[0])
			member := field{name.Value, pair[0].Line, resolved(pair[1])}
			switch _, taken := lines[member.name]; {
			case name.ShortTag() == "!!merge":
				pending = append(pending, r.items(member)...)
			case name.Kind != yaml.ScalarNode:
				r.problemf(member, "a name must be text")
			case own[member.name]:
				r.problemf(member, "%s is on line %d too", member.name, lines[member.name])
			case !taken:
				all, own[member.name], lines[member.name] = append(all, member), true, member.line
			}
		}
	}
	return all
}

// items returns those of a list. Any other value counts as a list of one item.
func (r *reader) items(f field) (all []field) {
	if f.value.Kind != yaml.SequenceNode {
		return []field{f}
	}
	if r.visit(f) {
		for _, item := range f.value.Content {
			all = append(all, field{f.name, item.Line, resolved(item)})
		}
	}
	return all
}

// folded makes transactional-ids, transactional_ids and TransactionalIds the same key.
var folded = strings.NewReplacer("-", "", "_", "", ".", "", " ", "")

func findKey(keys []key, word string) (name string, found bool) {
	word = folded.Replace(word)
	for _, k := range keys {
		if strings.EqualFold(folded.Replace(k.name), word) {
			return k.name, true
		}
	}
	return "", false
}

// foreignKeys has the keys of other tools, with the key that does their work here.
var foreignKeys = map[string]string{
	"replication": "replicas", "replicationfactor": "replicas", "config": "configs", "delete": "absent", "deleted": "absent",
	"state": "absent", "produces": "writes", "consumes": "reads", "acls": "allow", "schema": "file", "subjects": SchemasSection,
	"settings": ClusterSection, "as": "groups",
}

// object returns the members of a mapping by their usual spelling. what names the mapping, such as "a topic".
func (r *reader) object(f field, what string, keys []key) map[string]field {
	return r.match(r.fields(f), what, keys)
}

func (r *reader) match(fields []field, what string, keys []key) map[string]field {
	members := map[string]field{}
	for _, member := range fields {
		name, found := findKey(keys, member.name)
		switch {
		case !found:
			r.problemf(member, "%s has no key %.60q%s", what, member.name, suggestKey(keys, member.name))
		case members[name].isSet():
			r.problemf(member, "%s is on line %d too", name, members[name].line)
		default:
			members[name] = member
		}
	}
	return members
}

func suggestKey(keys []key, word string) string {
	names, word := namesOf(keys), strings.ToLower(word)
	if meant := foreignKeys[folded.Replace(word)]; slices.Contains(names, meant) {
		return "; did you mean " + meant + "?"
	}
	if _, err := manage.TopicOption(word); err == nil && slices.Contains(names, "configs") {
		return "; put it below configs"
	}
	if hint := manage.DidYouMean(names, word); hint != "" {
		return hint
	}
	return "; it has " + strings.Join(names, ", ")
}

// text returns a value as it was typed, so that the name 007 stays that.
func (r *reader) text(f field) (string, bool) {
	switch {
	case f.isNull():
		r.problemf(f, "%s has no value", f.name)
	case f.value.Kind != yaml.ScalarNode:
		r.problemf(f, "%s must be a single value", f.name)
	case !strings.HasPrefix(f.value.ShortTag(), "!!") || f.value.ShortTag() == "!!binary":
		r.problemf(f, "%s has a YAML tag, which means nothing here; put a text that begins with ! in quotes", f.name)
	default:
		return f.value.Value, true
	}
	return "", false
}

func (r *reader) list(f field) (texts []string) {
	for _, item := range r.items(f) {
		if text, ok := r.text(item); ok {
			texts = append(texts, text)
		}
	}
	return texts
}

// isOn is false for a field that is not set.
func (r *reader) isOn(f field) bool {
	if !f.isSet() {
		return false
	}
	text, ok := r.text(f)
	switch strings.ToLower(text) {
	case "true", "yes", "on":
		return true
	case "false", "no", "off":
	default:
		if ok {
			r.problemf(f, "%s must be true or false, and is %.40q", f.name, text)
		}
	}
	return false
}

// count is 0 for a field that is not set.
func (r *reader) count(f field, bits int) int64 {
	if !f.isSet() {
		return 0
	}
	text, ok := r.text(f)
	n, err := strconv.ParseInt(text, 10, bits)
	if ok && (err != nil || n < 1) {
		r.problemf(f, "%s must be a whole number from 1 to %d, and is %.40q", f.name, int64(1)<<(bits-1)-1, text)
	}
	return n
}

// isAbsent reads the key absent, beside which no other key has a meaning.
func (r *reader) isAbsent(members map[string]field) bool {
	absent := r.isOn(members["absent"])
	if absent && len(members) > 1 {
		r.problemf(members["absent"], "absent deletes it, so remove its other keys")
	}
	return absent
}
