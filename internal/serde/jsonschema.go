package serde

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/google/jsonschema-go/jsonschema"
)

// A jsonSchema is the codec of a JSON Schema. It is parsed on first use, since decoding does not need it: the records are JSON already.
type jsonSchema struct {
	documents func() (jsonDocuments, error)
	compiled  func() (*jsonschema.Resolved, error) // without multipleOf
}

// jsonDocuments are a parsed schema and its references, converted to a draft that the library supports. They are immutable.
type jsonDocuments struct {
	sources []source
	parsed  map[*source]any
}

func (d jsonDocuments) root() *source { return &d.sources[len(d.sources)-1] }

func compileJSONSchema(sources []source) codec {
	s := &jsonSchema{}
	s.documents = sync.OnceValues(func() (jsonDocuments, error) {
		d := jsonDocuments{sources, map[*source]any{}}
		for i := range sources {
			document, err := parseJSON([]byte(sources[i].text))
			if err != nil {
				return d, fmt.Errorf("the schema cannot be read: %w", err)
			}
			d.parsed[&sources[i]] = inKnownDraft(document, len(sources) == 1)
		}
		return d, nil
	})
	s.compiled = sync.OnceValues(func() (*jsonschema.Resolved, error) {
		d, err := s.documents()
		if err != nil {
			return nil, err
		}
		return d.compile(nil)
	})
	return s
}

// rewrite copies a schema, or a list of schemas, and calls change on the keywords of each subschema of the copy.
func rewrite(schema any, change func(keywords map[string]any)) any {
	if list, ok := schema.([]any); ok {
		list = slices.Clone(list)
		for i := range list {
			list[i] = rewrite(list[i], change)
		}
		return list
	}
	keywords, ok := schema.(map[string]any)
	if !ok {
		return schema
	}
	keywords = maps.Clone(keywords)
	for keyword, argument := range keywords {
		switch keyword {
		case "allOf", "anyOf", "oneOf", "not", "if", "then", "else", "items", "prefixItems", "additionalItems", "unevaluatedItems",
			"contains", "additionalProperties", "unevaluatedProperties", "propertyNames":
			keywords[keyword] = rewrite(argument, change)
		case "properties", "patternProperties", "dependencies", "dependentSchemas", "definitions", "$defs":
			if named, ok := argument.(map[string]any); ok {
				named = maps.Clone(named)
				for name := range named {
					named[name] = rewrite(named[name], change)
				}
				keywords[keyword] = named
			}
		}
	}
	change(keywords)
	return keywords
}

// inKnownDraft converts a schema to one of the two drafts that the library supports. Drafts 4 and 6 become draft 7, which is also a
// registry's default, and 2019-09 becomes 2020-12. standalone means that the schema has no references.
func inKnownDraft(document any, standalone bool) any {
	root, _ := document.(map[string]any)
	declared, _ := root["$schema"].(string)
	since2019 := strings.Contains(declared, "/draft/20")
	document = rewrite(document, func(keywords map[string]any) {
		delete(keywords, "$schema")
		convertExclusiveBound(keywords, "exclusiveMinimum", "minimum")
		convertExclusiveBound(keywords, "exclusiveMaximum", "maximum")
		if since2019 {
			convertTuple(keywords)
		}
		if target, ok := keywords["$recursiveRef"]; ok && standalone {
			keywords["$ref"] = target
			delete(keywords, "$recursiveRef")
		}
	})
	draft := "http://json-schema.org/draft-07/schema#"
	if since2019 {
		draft = "https://json-schema.org/draft/2020-12/schema"
	}
	if root, ok := document.(map[string]any); ok {
		root["$schema"] = draft
	}
	return document
}

// convertExclusiveBound converts draft 4's boolean exclusiveMinimum or exclusiveMaximum to the number that later drafts expect.
func convertExclusiveBound(keywords map[string]any, exclusive, bound string) {
	isExclusive, isBool := keywords[exclusive].(bool)
	if !isBool {
		return
	}
	delete(keywords, exclusive)
	if isExclusive && keywords[bound] != nil {
		keywords[exclusive] = keywords[bound]
	}
}

// convertTuple converts draft 2019-09's list of items and its additionalItems to draft 2020-12's prefixItems and items.
func convertTuple(keywords map[string]any) {
	tuple, isTuple := keywords["items"].([]any)
	if !isTuple {
		return
	}
	keywords["prefixItems"] = tuple
	delete(keywords, "items")
	if keywords["additionalItems"] != nil {
		keywords["items"] = keywords["additionalItems"]
	}
	delete(keywords, "additionalItems")
}

// notMultiples maps each argument of multipleOf to the numbers in one value that are checked against it and are not its multiples.
type notMultiples map[json.Number][]json.Number

// compile builds a validator in which each multipleOf is replaced by a list of the numbers that it refuses.
// The library would divide in floating point, where 19.99 is not a multiple of 0.01.
func (d jsonDocuments) compile(refused notMultiples) (*jsonschema.Resolved, error) {
	load := func(from *source) (*jsonschema.Schema, error) {
		text, err := json.Marshal(rewrite(d.parsed[from], func(keywords map[string]any) {
			divisor, _ := keywords["multipleOf"].(json.Number)
			delete(keywords, "multipleOf")
			if len(refused[divisor]) > 0 {
				others, _ := keywords["allOf"].([]any)
				keywords["allOf"] = append(others, map[string]any{"not": map[string]any{"enum": refused[divisor]}})
			}
		}))
		if err != nil {
			return nil, err
		}
		s := &jsonschema.Schema{}
		if err := json.Unmarshal(text, s); err != nil {
			return nil, fmt.Errorf("the schema is not valid in the drafts 4 to 2020-12: %w", err)
		}
		return s, nil
	}
	s, err := load(d.root())
	if err != nil {
		return nil, err
	}
	loadReference := func(address *url.URL) (*jsonschema.Schema, error) {
		if found := findReference(d.sources, address); found != nil {
			return load(found)
		}
		return nil, errNoReference
	}
	return s.Resolve(&jsonschema.ResolveOptions{BaseURI: "registry:///" + d.root().name, Loader: loadReference})
}

var errNoReference = errors.New("the schema has no such reference in the registry")

// findReference returns the reference with the longest name that matches an address, or nil. It looks only in sources. keeps I3
func findReference(sources []source, address *url.URL) (best *source) {
	for i, s := range sources {
		// A relative name was resolved against the $id of the schema that uses it, so it is only a suffix of the address.
		matches := address.String() == s.name || strings.HasSuffix(address.Path, "/"+strings.TrimLeft(s.name, "./"))
		if matches && (best == nil || len(s.name) > len(best.name)) {
			best = &sources[i]
		}
	}
	return best
}

func (*jsonSchema) format() Format { return JSONSchema }

func (*jsonSchema) decode(payload []byte) (text []byte, message string, err error) {
	if text, err = decodeJSON(payload); err != nil { // Python's json module writes NaN and Infinity
		text, err = decodeJSON(standardJSON(payload))
	}
	return text, "", err
}

func (s *jsonSchema) encode(dst, text []byte, _ string) ([]byte, error) {
	exact, err := parseJSON(text)
	if err != nil {
		return nil, err
	}
	var rounded any // the library takes numbers only as floats
	if err := json.Unmarshal(text, &rounded); err != nil {
		return nil, fmt.Errorf("it cannot be checked: %w", err)
	}
	if err := s.validate(exact, rounded); err != nil {
		return nil, err
	}
	out := bytes.NewBuffer(dst)
	err = json.Compact(out, text)
	return out.Bytes(), err
}

// validate checks a value against the schema. exact and rounded are the same value, with json.Number and float64 numbers.
func (s *jsonSchema) validate(exact, rounded any) error {
	d, err := s.documents()
	if err != nil {
		return err
	}
	lenient, err := s.compiled()
	if err != nil {
		return err
	}
	run := &dryRun{jsonDocuments: d, checked: map[*source]bool{}, notMultiples: notMultiples{}}
	if err := run.follow(d.root(), "#", exact, 0); err != nil {
		return err
	}
	otherErr := lenient.Validate(rounded) // of all keywords but multipleOf
	if len(run.notMultiples) == 0 {
		return otherErr
	}
	strict, err := d.compile(run.notMultiples)
	if err != nil {
		return err
	}
	if strict.Validate(rounded) == nil {
		return nil
	}
	if otherErr != nil {
		return otherErr
	}
	divisor := slices.Min(slices.Collect(maps.Keys(run.notMultiples)))
	return fmt.Errorf("%.40s is not a multiple of %.40s", run.notMultiples[divisor][0], divisor)
}
