package serde

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// A dryRun protects the JSON Schema validator, which has no limits: a schema that refers to itself overflows its stack, and nested
// alternatives take exponential time. The dryRun visits, within limits, every pair of a subschema and a part of the value that the
// validator might visit. It also evaluates multipleOf exactly. keeps I2
type dryRun struct {
	jsonDocuments
	checked      map[*source]bool // the documents that were checked for a nested $id
	notMultiples notMultiples
	steps        int
}

const (
	dryRunStepsMax = 1_000_000
	dryRunDepthMax = 2000
)

var errTooCostly = errors.New("checking it would not end, or take too long")

// follow visits the target of a $ref. in is the document that contains the $ref.
func (r *dryRun) follow(in *source, ref string, value any, depth int) error {
	in, target, err := r.resolve(in, ref)
	if err != nil {
		return err
	}
	if !r.checked[in] && strings.Contains(in.text, `"$ref"`) && changesBase(r.parsed[in], true) {
		return errors.New("it cannot be checked, because the schema has an $id inside it")
	}
	r.checked[in] = true
	return r.visit(in, target, value, depth+1)
}

// checkMultipleOf adds value to r.notMultiples if it is a number and not a multiple of the keyword's argument.
func (r *dryRun) checkMultipleOf(value, argument any) error {
	number, isNumber := value.(json.Number)
	divisor, _ := argument.(json.Number)
	if !isNumber {
		return nil
	}
	d, err := exactNumber(divisor)
	if err != nil || d.Sign() <= 0 {
		return errors.New("the schema has a multipleOf that is not a positive number")
	}
	n, err := exactNumber(number)
	if err != nil {
		return err
	}
	known := r.notMultiples[divisor]
	r.steps += len(known) + n.Num().BitLen()/bytesPerStep
	isMultiple := n.Quo(n, d).IsInt()
	if !isMultiple && !slices.Contains(known, number) {
		r.notMultiples[divisor] = append(known, number)
	}
	return nil
}

// resolve returns the target of a $ref, and the document that contains the target. in is the document that contains the $ref.
func (d jsonDocuments) resolve(in *source, ref string) (_ *source, target any, _ error) {
	address, err := url.Parse(ref)
	if err != nil {
		return nil, nil, err
	}
	pointer := address.Fragment
	address.Fragment, address.RawFragment = "", ""
	if address.String() != "" {
		address.Path = "/" + strings.TrimLeft(address.Path, "./")
		in = findReference(d.sources, address)
		if in == nil {
			return nil, nil, fmt.Errorf("%w: %.100q", errNoReference, ref)
		}
	}
	target = d.parsed[in]
	steps := strings.Split(pointer, "/")
	for _, step := range steps[1:] {
		members, _ := target.(map[string]any)
		items, _ := target.([]any)
		target = members[strings.NewReplacer("~1", "/", "~0", "~").Replace(step)]
		if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(items) {
			target = items[i]
		}
	}
	if steps[0] != "" || target == nil {
		return nil, nil, fmt.Errorf("it cannot be checked, because the $ref %.100q is not a JSON pointer to a schema", ref)
	}
	return in, target, nil
}

// changesBase reports whether a subschema has an $id, which changes the base address of the references inside it.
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

// visit walks a value with a schema, or with each schema of a list, as the validator would.
func (r *dryRun) visit(in *source, schema, value any, depth int) (err error) {
	r.steps++
	if r.steps > dryRunStepsMax || depth > dryRunDepthMax {
		return errTooCostly
	}
	each := func(schemas []any, values ...any) { // visits all pairs; the first error stays in err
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
		r.steps++
		switch keyword {
		case "$ref":
			ref, _ := argument.(string)
			if err == nil {
				err = r.follow(in, ref, value, depth)
			}
		case "$dynamicRef", "$recursiveRef":
			err = cmp.Or(err, fmt.Errorf("it cannot be checked, because the schema has a %s", keyword))
		case "multipleOf":
			err = cmp.Or(err, r.checkMultipleOf(value, argument))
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
