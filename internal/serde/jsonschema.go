package serde

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"

	"github.com/google/jsonschema-go/jsonschema"
)

// A jsonSchema is compiled only to encode, since its records are JSON already.
type jsonSchema struct {
	sources  []source
	compiled func() (*jsonschema.Resolved, error)
}

func compileJSONSchema(sources []source) codec {
	return jsonSchema{sources, sync.OnceValues(func() (*jsonschema.Resolved, error) {
		root := sources[len(sources)-1]
		s, err := parseJSONSchema(root.text)
		if err != nil {
			return nil, err
		}
		return s.Resolve(&jsonschema.ResolveOptions{BaseURI: "registry:///" + root.name, Loader: func(address *url.URL) (*jsonschema.Schema, error) {
			if found := findReference(sources, address); found != nil {
				return parseJSONSchema(found.text)
			}
			return nil, errNoReference
		}})
	})}
}

// parseJSONSchema reads drafts 4 and 6 as draft 7, which is also a registry's default, and 2019-09 as 2020-12. The library knows only those two.
func parseJSONSchema(text string) (*jsonschema.Schema, error) {
	s := &jsonschema.Schema{}
	if err := json.Unmarshal([]byte(text), s); err != nil {
		return nil, fmt.Errorf("the schema is not of draft 7 or 2020-12: %w", err)
	}
	if strings.Contains(s.Schema, "/draft/20") {
		s.Schema = "https://json-schema.org/draft/2020-12/schema"
	} else {
		s.Schema = "http://json-schema.org/draft-07/schema#"
	}
	return s, nil
}

var errNoReference = errors.New("the schema has no such reference in the registry")

// findReference finds an address among a schema's references, and nowhere else. keeps I3
func findReference(sources []source, address *url.URL) (best *source) {
	for i, s := range sources { // a relative name is resolved against the $id of the schema that uses it
		if (address.String() == s.name || strings.HasSuffix(address.Path, "/"+strings.TrimLeft(s.name, "./"))) && (best == nil || len(s.name) > len(best.name)) {
			best = &sources[i]
		}
	}
	return best
}

func (jsonSchema) format() Format { return JSONSchema }

func (jsonSchema) decode(payload []byte) ([]byte, error) { return decodeJSON(payload) }

func (s jsonSchema) encode(dst, text []byte, _ string) ([]byte, error) {
	schema, err := s.compiled()
	if err != nil {
		return nil, err
	}
	var v any
	if err := json.Unmarshal(text, &v); err != nil {
		return nil, fmt.Errorf("it is not JSON: %w", err)
	}
	if err := checkValidationEnds(s.sources, v); err != nil {
		return nil, err
	}
	if err := schema.Validate(v); err != nil {
		return nil, err
	}
	out := bytes.NewBuffer(dst)
	err = json.Compact(out, text)
	return out.Bytes(), err
}
