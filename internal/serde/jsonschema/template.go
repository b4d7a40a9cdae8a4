package jsonschema

import (
	"cmp"
	"slices"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// templateDepthMax bounds the subschemas inside each other that a template follows.
const templateDepthMax = 200

// Template returns JSON with a placeholder for each property. It has one item in each array, and takes the first of several alternatives.
// It has null where a subschema contains itself, and beyond about bytesMax.
func (c *Checker) Template(bytesMax int) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := &template{resolver: c.resolver, open: map[*orderedjson.Value]bool{}, bytesMax: bytesMax}
	err := t.write(c.root)
	return t.text, err
}

type template struct {
	resolver *resolver
	open     map[*orderedjson.Value]bool // the subschemas that are being written
	text     []byte
	bytesMax int
}

func (t *template) write(s location) error {
	s, err := s.entered()
	if err != nil || t.open[s.json] || len(t.open) > templateDepthMax || len(t.text) > t.bytesMax {
		t.text = append(t.text, "null"...)
		return err
	}
	t.open[s.json] = true
	defer delete(t.open, s.json)

	switch given, alternative := givenValue(s.json), firstAlternative(s); {
	case s.json.Get("$ref") != nil:
		target, err := t.resolver.resolve(s, s.json.Get("$ref").Text())
		if err != nil {
			return s.errorf("$ref %w", err)
		}
		return t.write(target)
	case given != nil:
		t.text = given.Append(t.text)
	case s.json.Get("properties") != nil:
		return t.writeObject(s.member("properties"))
	case alternative.json != nil:
		return t.write(alternative)
	case firstType(s.json) == "array":
		return t.writeArray(s.member("items"))
	default:
		zeros := map[string]string{"object": "{}", "string": `""`, "number": "0", "integer": "0", "boolean": "false"}
		t.text = append(t.text, cmp.Or(zeros[firstType(s.json)], "null")...)
	}
	return nil
}

func (t *template) writeObject(properties location) error {
	t.text = append(t.text, '{')
	for i, name := range slices.Sorted(slices.Values(properties.json.Names())) {
		if i > 0 {
			t.text = append(t.text, ',')
		}
		t.text = append(orderedjson.AppendString(t.text, name), ':')
		if err := t.write(properties.member(name)); err != nil {
			return err
		}
	}
	t.text = append(t.text, '}')
	return nil
}

func (t *template) writeArray(item location) error {
	t.text = append(t.text, '[')
	start := len(t.text)
	err := t.write(item)
	if string(t.text[start:]) == "null" {
		t.text = t.text[:start]
	}
	t.text = append(t.text, ']')
	return err
}

// givenValue returns a value that a subschema names, or nil.
func givenValue(s *orderedjson.Value) *orderedjson.Value {
	for _, keyword := range []string{"const", "default"} {
		if v := s.Get(keyword); v.Kind() > orderedjson.Null {
			return v
		}
	}
	return cmp.Or(s.Get("enum").Items()...)
}

// keyword returns the argument of a keyword. Its json is nil if the subschema lacks the keyword, or its draft does.
func (l location) keyword(name string) location {
	if _, known := keywordsByDraft[l.draft][name]; !known || l.json.Get(name) == nil {
		return location{}
	}
	return l.member(name)
}

// firstAlternative returns the first part of a combination whose type is not null.
func firstAlternative(s location) location {
	for _, k := range []kind{oneOf, anyOf, allOf} {
		parts := s.keyword(string(k))
		if i := slices.IndexFunc(parts.json.Items(), func(part *orderedjson.Value) bool { return firstType(part) != "null" }); i >= 0 {
			return parts.item(i)
		}
	}
	return location{}
}

// firstType returns the first of a subschema's types. It returns "null" only if there is no other.
func firstType(s *orderedjson.Value) string {
	name := s.Get("type").Text()
	for _, item := range s.Get("type").Items() {
		if name = item.Text(); name != "null" {
			break
		}
	}
	return name
}
