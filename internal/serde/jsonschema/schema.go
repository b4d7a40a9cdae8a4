package jsonschema

import (
	"fmt"
	"sync"

	"github.com/quire-log/quire/internal/base/patterns"
	"github.com/quire-log/quire/internal/serde/orderedjson"
	"github.com/quire-log/quire/internal/serde/schema"
)

// The limits, beside orderedjson.DepthMax and orderedjson.NumberDigitsMax.
const (
	SubschemasMax   = 200_000                 // in a schema and its references. A $ref's target counts once, however many refer to it
	TargetBytesMax  = 16 << 20                // of all targets of $ref together. A target inside another counts twice
	AddressesMax    = 100_000                 // each $id, each anchor, and each step of each distinct $ref
	AddressBytesMax = 1024                    // of an $id or a $ref
	PatternBytesMax = patterns.SourceBytesMax // of a regular expression
	CompareDepthMax = 10_000                  // subschemas inside each other, through $ref too. A deeper comparison is too costly
	FindingsMax     = 100                     // a comparison ends once it has found so many incompatibilities
)

// A document is a parsed schema.
type document struct {
	json  *orderedjson.Value
	graph func() (*node, error)
}

// Parse is the schema.Parser of JSON Schema.
func Parse(text string, references []schema.Source) (schema.Schema, error) {
	json, err := parseJSON(text)
	if err != nil {
		return nil, err
	}
	return &document{json, sync.OnceValues(func() (*node, error) { return load(json, references) })}, nil // keeps I1
}

func parseJSON(text string) (*orderedjson.Value, error) {
	json, err := orderedjson.Parse(text, orderedjson.Options{TrailingText: true, Decimals: true, NonFinite: true})
	if err != nil {
		return nil, fmt.Errorf("the schema is not valid JSON: %w", err)
	}
	return json, nil
}

func (d *document) Validate() error {
	_, err := d.graph()
	return err
}

func (d *document) Canonical() string { return d.json.String() }

func (d *document) Normalized() (string, error) { return d.json.Sorted().String(), nil }

func (d *document) Formatted(string) (string, error) { return d.Canonical(), nil }

func (d *document) Compare(earlier schema.Schema, direction schema.Direction, b *schema.Budget) ([]schema.Incompatibility, error) {
	return d.compare(earlier, direction, &comparison{budget: b})
}

// CompareLeniently is Compare for the compatibility policy LENIENT, which does not mind whether an object is open or closed.
func (d *document) CompareLeniently(earlier schema.Schema, direction schema.Direction, b *schema.Budget) ([]schema.Incompatibility, error) {
	return d.compare(earlier, direction, &comparison{budget: b, lenient: true})
}

func (d *document) compare(earlier schema.Schema, direction schema.Direction, c *comparison) ([]schema.Incompatibility, error) {
	other, ok := earlier.(*document)
	if !ok {
		return unusable("the earlier schema is not a JSON Schema"), nil
	}
	writer, err := other.graph()
	if err != nil {
		return unusable("the earlier schema is invalid: " + err.Error()), nil
	}
	reader, err := d.graph()
	if err != nil {
		return []schema.Incompatibility{{
			Code: invalidSchema, Path: rootName, Problem: "the new schema is invalid: " + err.Error(), Remedy: "correct it",
		}}, nil
	}
	if direction == schema.Forward {
		writer, reader = reader, writer
	}
	findings, err := c.run(writer, reader)
	var explained []schema.Incompatibility
	for _, f := range findings {
		explained = append(explained, f.explain(direction))
	}
	return explained, err
}

const invalidSchema = "INVALID_SCHEMA"

// unusable reports an earlier schema with which nothing can be compared.
func unusable(problem string) []schema.Incompatibility {
	const remedy = "delete the earlier version, or register the new schema under another subject"
	return []schema.Incompatibility{{Code: invalidSchema, Path: rootName, Problem: problem, Remedy: remedy}}
}

func (d *document) FieldNames() []string { return d.json.Get("properties").Names() }

func (d *document) RecordNames() []string { return []string{d.json.Get("title").Text()} }
