package jsonschema

import (
	"cmp"
	"strconv"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// part returns an item of an array, or a member of an object, by its position.
func (v value) part(i int) value {
	if v.Kind() == orderedjson.Array {
		return value{v.Items()[i], v.at.then("/" + strconv.Itoa(i))}
	}
	name := v.Names()[i]
	return value{v.Get(name), v.at.then("/" + name)}
}

// checkCount applies a pair of keywords such as minItems and maxItems. suffix is the end of their names.
func checkCount(s location, v value, suffix string, count int) error {
	if least, ok := floatOf(s.json.Get("min" + suffix)); ok && float64(count) < least {
		return v.errorf("min%s is %v, but it has %d", suffix, least, count)
	}
	if most, ok := floatOf(s.json.Get("max" + suffix)); ok && float64(count) > most {
		return v.errorf("max%s is %v, but it has %d", suffix, most, count)
	}
	return nil
}

func (c *check) array(s location, v value) (evaluated, error) {
	if v.Kind() != orderedjson.Array {
		return nil, nil
	}
	seen, err := c.contains(s, v)
	if err = cmp.Or(checkCount(s, v, "Items", len(v.Items())), c.unique(s, v), err); err != nil {
		return nil, err
	}
	tuple, others := s.keyword("prefixItems"), s.keyword("items")
	if others.json.Kind() == orderedjson.Array { // before draft 2020-12
		tuple, others = others, s.member("additionalItems")
	}
	for i := range v.Items() {
		item := others
		if i < len(tuple.json.Items()) {
			item = tuple.item(i)
		}
		if item.json == nil {
			break
		}
		if _, err := c.schema(item, v.part(i)); err != nil {
			return nil, err
		}
		seen = append(seen, i)
	}
	return seen, nil
}

func (c *check) unique(s location, v value) error {
	if s.json.Get("uniqueItems").Text() != "true" {
		return nil
	}
	earlier := map[string]bool{}
	for i, item := range v.Items() {
		identity := c.identity(item)
		if earlier[identity] {
			return v.part(i).errorf("it repeats an earlier item, and the array has uniqueItems")
		}
		earlier[identity] = true
	}
	return nil
}

func (c *check) contains(s location, v value) (seen evaluated, _ error) {
	wanted := s.keyword("contains")
	if wanted.json == nil {
		return nil, nil
	}
	if err := c.spend(len(v.Items())); err != nil {
		return nil, err
	}
	for i := range v.Items() {
		if _, err := c.schema(wanted, v.part(i)); err == nil {
			seen = append(seen, i)
		}
	}
	switch counts := s.draft == draft2020; {
	case len(seen) == 0 && (!counts || s.json.Get("minContains") == nil):
		return nil, v.errorf("no item fits the keyword contains")
	case counts:
		return seen, checkCount(s, v, "Contains", len(seen))
	}
	return seen, nil
}

func (c *check) object(s location, v value) (seen evaluated, _ error) {
	if v.Kind() != orderedjson.Object {
		return nil, nil
	}
	if err := cmp.Or(checkCount(s, v, "Properties", len(v.Names())), c.required(s.json.Get("required"), v)); err != nil {
		return nil, err
	}
	for i, name := range v.Names() {
		member := v.part(i)
		if _, err := c.schema(s.keyword("propertyNames"), value{orderedjson.NewString(name), member.at}); err != nil {
			return nil, err
		}
		for _, property := range c.schemasOfProperty(s, name) {
			if _, err := c.schema(property, member); err != nil {
				return nil, err
			}
			seen = append(seen, i)
		}
	}
	return seen, nil
}

func (c *check) schemasOfProperty(s location, name string) (all []location) {
	if properties := s.keyword("properties"); properties.json.Get(name) != nil {
		all = append(all, properties.member(name))
	}
	patterns := s.keyword("patternProperties")
	for _, source := range patterns.json.Names() {
		if c.matches(patterns, source, name) {
			all = append(all, patterns.member(source))
		}
	}
	if others := s.keyword("additionalProperties"); len(all) == 0 && others.json != nil {
		all = append(all, others)
	}
	return all
}

func (c *check) required(names *orderedjson.Value, v value) error {
	var missing []string
	for _, name := range names.Items() {
		if v.Get(name.Text()) == nil {
			missing = append(missing, name.Text())
		}
	}
	if err := c.spend(len(names.Items())); err != nil || len(missing) == 0 {
		return err
	}
	return v.errorf("it lacks the required properties %q", missing)
}

func (c *check) dependencies(s location, v value) (seen evaluated, _ error) {
	for _, keyword := range []string{"dependencies", "dependentRequired", "dependentSchemas"} {
		all := s.keyword(keyword)
		for _, name := range v.Names() {
			if all.json.Get(name) == nil {
				continue
			}
			dependency := all.member(name) // a schema, or a list of names
			more, err := c.schema(dependency, v)
			if err = cmp.Or(err, c.required(dependency.json, v)); err != nil {
				return nil, err
			}
			seen = append(seen, more...)
		}
	}
	return seen, nil
}

func (c *check) unevaluated(s location, v value, seen evaluated) (evaluated, error) {
	rest, count := s.keyword("unevaluatedProperties"), len(v.Names())
	if v.Kind() == orderedjson.Array {
		rest, count = s.keyword("unevaluatedItems"), len(v.Items())
	}
	if rest.json == nil {
		return seen, nil
	}
	isSeen := make([]bool, count)
	for _, i := range seen {
		isSeen[i] = true
	}
	for i := range count {
		if isSeen[i] {
			continue
		}
		if _, err := c.schema(rest, v.part(i)); err != nil {
			return nil, err
		}
		seen = append(seen, i)
	}
	return seen, nil
}
