package serde

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/avro"
)

// A fitting turns JSON into the value that the library encodes, with the branch of each union named. By itself the library
// skips unknown fields, takes a branch that rounds a number, and needs exponential time for nested unions. keeps I2
type fitting struct {
	*avroSchema
	steps int // that are left
}

// bytesPerStep weighs the work of copying a long scalar or default.
const bytesPerStep = 16

var errLaborious = errors.New(`it takes too long to encode: make it smaller, or name its unions' branches, as in {"NAME":{...}}`)

func (s *avroSchema) encode(dst, text []byte, _ string) ([]byte, error) {
	v, err := parseJSON(text)
	if err != nil {
		return nil, err
	}
	f := fitting{s, 500_000 + 2*len(text)}
	if v, _, err = f.fit(s.root, "", v, "the value"); f.steps < 0 {
		return nil, errLaborious
	} else if err != nil {
		return nil, err
	}
	return s.AppendEncode(dst, v)
}

// typeName is the full name of a named type, and otherwise its kind.
func typeName(n *avro.SchemaNode) string {
	if !slices.Contains([]string{"record", "error", "enum", "fixed"}, n.Type) {
		return n.Type
	} else if n.Namespace == "" || strings.Contains(n.Name, ".") {
		return n.Name
	}
	return n.Namespace + "." + n.Name
}

// resolve returns the definition of a type that is used in a namespace.
func (s *avroSchema) resolve(n *avro.SchemaNode, namespace string) *avro.SchemaNode {
	if slices.Contains([]string{"record", "error", "enum", "fixed", "array", "map", "union"}, n.Type) { // a type may have such a name
		return n
	}
	return cmp.Or(s.cost.types[namespace+"."+n.Type], s.cost.types[n.Type], n)
}

// fit also reports whether v is a number that the type rounds. at names v in an error.
func (f *fitting) fit(n *avro.SchemaNode, namespace string, v any, at string) (_ any, rounds bool, err error) {
	if f.steps--; f.steps < 0 {
		return nil, false, errLaborious
	}
	items, isArray := v.([]any)
	members, isObject := v.(map[string]any)
	switch n = f.resolve(n, namespace); {
	case n.Type == "union":
		v, err = f.choose(n, namespace, v, at)
		return v, false, err
	case n.Type == "array" && isArray:
		fitted := []any{}
		for i := 0; i < len(items) && err == nil; i++ {
			v, _, err = f.fit(n.Items, namespace, items[i], at)
			fitted = append(fitted, v)
		}
		return fitted, false, err
	case n.Type == "map" && isObject:
		fitted := map[string]any{}
		for name, member := range members {
			if fitted[name], _, err = f.fit(n.Values, namespace, member, at); err != nil {
				break
			}
		}
		return fitted, false, err
	case (n.Type == "record" || n.Type == "error") && isObject:
		v, err = f.record(n, members)
		return v, false, err
	case slices.Contains([]string{"array", "map", "record", "error"}, n.Type), n.Type == "null" && v != nil:
		return nil, false, fmt.Errorf("%s is not of the type %s", at, typeName(n))
	}
	if v, rounds, err = f.scalar(n, v); err != nil {
		err = fmt.Errorf("%s: %w", at, err)
	}
	return v, rounds, err
}

func (f *fitting) record(n *avro.SchemaNode, members map[string]any) (_ any, err error) {
	fitted, name := map[string]any{}, typeName(n)
	var missing error
	for i := range n.Fields {
		field := &n.Fields[i]
		if member, given := members[field.Name]; given {
			if fitted[field.Name], _, err = f.fit(&field.Type, name[:max(0, strings.LastIndexByte(name, '.'))], member, "field "+field.Name); err != nil {
				return nil, err
			}
		} else if f.steps -= 1 + len(fmt.Sprint(field.Default))/bytesPerStep; !field.HasDefault && missing == nil {
			missing = fmt.Errorf("the field %q of %s is missing", field.Name, name)
		}
	}
	if len(fitted) < len(members) {
		for member := range members {
			if _, known := fitted[member]; !known {
				return nil, fmt.Errorf("%s has no field %q", name, member)
			}
		}
	}
	return fitted, missing
}

// choose takes the branch that v names, or else the first that holds v as it is, or else the one that rounds it least.
func (f *fitting) choose(union *avro.SchemaNode, namespace string, v any, at string) (chosen any, failure error) {
	var branches []*avro.SchemaNode
	members, _ := v.(map[string]any)
	_, isString := v.(string)
	for i := range union.Branches {
		n := f.resolve(&union.Branches[i], namespace)
		name := typeName(n)
		if len(members) == 1 {
			if given := slices.Collect(maps.Keys(members))[0]; strings.HasSuffix("."+name, "."+given) || given == n.Type+"."+n.LogicalType {
				fitted, _, err := f.fit(n, namespace, members[given], at)
				if err == nil {
					return map[string]any{name: fitted}, nil
				}
				failure = err
			}
		}
		switch {
		case n.Type == "null" && v == nil:
			return nil, nil
		case n.Type == "string" && isString: // rather than bytes or a symbol
			branches = slices.Insert(branches, 0, n)
		case n.Type != "null":
			branches = append(branches, n)
		}
	}
	for _, n := range branches {
		fitted, rounds, err := f.fit(n, namespace, v, at)
		if err != nil {
			failure = cmp.Or(failure, err)
		} else if !rounds {
			return map[string]any{typeName(n): fitted}, nil
		} else if chosen == nil || n.Type == "double" {
			chosen = map[string]any{typeName(n): fitted}
		}
	}
	if chosen != nil {
		return chosen, nil
	}
	return nil, cmp.Or(failure, fmt.Errorf("%s must be null", at))
}

// scalar undoes appendValue, and has the library check the result.
func (f *fitting) scalar(n *avro.SchemaNode, v any) (_ any, rounds bool, err error) {
	bits := map[string]int{"float": 32, "double": 64}[n.Type]
	switch given := v.(type) {
	case map[string]any:
		if text, ok := given["base64"].(string); ok && len(given) == 1 && (n.Type == "bytes" || n.Type == "fixed") {
			if v, err = base64.StdEncoding.DecodeString(text); err != nil {
				return nil, false, err
			}
		}
	case json.Number:
		if bits > 0 {
			x, err := strconv.ParseFloat(string(given), bits)
			if err != nil {
				return nil, false, fmt.Errorf("%.40s is too large for a %s", given, n.Type)
			}
			order, _ := compareNumbers(string(appendFloat(nil, x, bits)), string(given))
			rounds = order != 0
		}
	case string:
		if x, err := strconv.ParseFloat(given, 64); bits > 0 && err == nil && (math.IsNaN(x) || math.IsInf(x, 0)) {
			v = x
		} else if d, err := time.ParseDuration(given); strings.HasPrefix(n.LogicalType, "time-") && err == nil {
			v = d
		}
	}
	own, known := f.scalars.Load(n)
	if !known {
		if own, err = n.Schema(); err != nil {
			return nil, false, err
		}
		f.scalars.Store(n, own)
	}
	encoded, err := own.(*avro.Schema).Encode(v)
	f.steps -= len(encoded) / bytesPerStep
	return v, rounds, err
}
