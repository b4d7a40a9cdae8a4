package serde

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
)

// The validator has no limits: a schema that refers to itself overflows its stack, and nested alternatives take exponential time.
// A dryRun therefore first visits every pair of a subschema and a part of the value that the validator might. keeps I2
type dryRun struct {
	sources   []source
	documents map[*source]any
	steps     int
}

const (
	dryRunStepsMax = 1_000_000
	dryRunDepthMax = 2000
)

var errEndless = errors.New("checking it would not end, or take too long")

func checkValidationEnds(sources []source, value any) error {
	r := &dryRun{sources: sources, documents: map[*source]any{}}
	return r.follow(&sources[len(sources)-1], "#", value, 0)
}

// follow visits the target of a $ref in the document in.
func (r *dryRun) follow(in *source, ref string, value any, depth int) error {
	address, err := url.Parse(ref)
	if err != nil {
		return err
	}
	pointer := address.Fragment
	if address.Fragment, address.RawFragment = "", ""; address.String() != "" {
		address.Path = "/" + strings.TrimLeft(address.Path, "./")
		if in = findReference(r.sources, address); in == nil {
			return fmt.Errorf("%w: %.100q", errNoReference, ref)
		}
	}
	if r.documents[in] == nil {
		var document any
		if err := json.Unmarshal([]byte(in.text), &document); err != nil {
			return err
		} else if strings.Contains(in.text, `"$ref"`) && changesBase(document, true) {
			return errors.New("it cannot be checked, because the schema has an $id inside it")
		}
		r.documents[in] = document
	}
	target, steps := r.documents[in], strings.Split(pointer, "/")
	for _, step := range steps[1:] {
		members, _ := target.(map[string]any)
		items, _ := target.([]any)
		target = members[strings.NewReplacer("~1", "/", "~0", "~").Replace(step)]
		if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(items) {
			target = items[i]
		}
	}
	if steps[0] != "" || target == nil {
		return fmt.Errorf("it cannot be checked, because the $ref %.100q is not a JSON pointer to a schema", ref)
	}
	return r.visit(in, target, value, depth+1)
}

// changesBase reports whether a part of a document has an address of its own, against which its references are resolved.
func changesBase(v any, isRoot bool) bool {
	members, _ := v.(map[string]any)
	if id, ok := members["$id"].(string); ok && !isRoot && !strings.HasPrefix(id, "#") {
		return true
	}
	for _, part := range partsOf(v) {
		if changesBase(part, false) {
			return true
		}
	}
	return false
}

// partsOf returns the items of an array, or the values of an object.
func partsOf(v any) []any {
	parts, _ := v.([]any)
	members, _ := v.(map[string]any)
	for _, member := range members {
		parts = append(parts, member)
	}
	return parts
}

// visit takes a schema or a list of schemas.
func (r *dryRun) visit(in *source, schema, value any, depth int) (err error) {
	if r.steps++; r.steps > dryRunStepsMax || depth > dryRunDepthMax {
		return errEndless
	}
	each := func(schemas []any, values ...any) {
		r.steps += len(schemas) + len(values)
		for _, schema := range schemas {
			for i := 0; i < len(values) && err == nil; i++ {
				err = r.visit(in, schema, values[i], depth+1)
			}
		}
	}
	list, _ := schema.([]any)
	each(list, value)
	keywords, _ := schema.(map[string]any)
	members, _ := value.(map[string]any)
	for keyword, argument := range keywords {
		switch r.steps++; keyword {
		case "$ref":
			ref, _ := argument.(string)
			if err == nil {
				err = r.follow(in, ref, value, depth)
			}
		case "$dynamicRef":
			err = cmp.Or(err, errors.New("it cannot be checked, because the schema has a $dynamicRef"))
		case "allOf", "anyOf", "oneOf", "not", "if", "then", "else":
			each([]any{argument}, value)
		case "dependencies", "dependentSchemas":
			each(partsOf(argument), value)
		case "properties":
			properties, _ := argument.(map[string]any)
			r.steps += len(properties)
			for name, property := range properties {
				if member, ok := members[name]; ok {
					each([]any{property}, member)
				}
			}
		case "patternProperties":
			each(partsOf(argument), partsOf(value)...)
		case "propertyNames":
			each([]any{argument}, make([]any, len(members))...)
		case "additionalProperties", "unevaluatedProperties", "items", "prefixItems", "additionalItems", "unevaluatedItems", "contains":
			each([]any{argument}, partsOf(value)...)
		}
	}
	return err
}
