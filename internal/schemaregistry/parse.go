package schemaregistry

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/serde/avroschema"
	"github.com/quire-log/quire/internal/serde/jsonschema"
	"github.com/quire-log/quire/internal/serde/orderedjson"
	"github.com/quire-log/quire/internal/serde/protoschema"
	"github.com/quire-log/quire/internal/serde/schema"
)

// The languages of schemas, as the API names them.
const (
	avro       = "AVRO"
	protobuf   = "PROTOBUF"
	jsonSchema = "JSON"
)

// bytesPerStep is how much text counts as one step of a request's budget. keeps I9
const bytesPerStep = 8

// languageNamed returns the constant for a name, so that a version does not keep the text of its record in memory.
func languageNamed(name string) string {
	for _, known := range []string{avro, protobuf, jsonSchema} {
		if name == known {
			return known
		}
	}
	return strings.Clone(name)
}

func parserOf(language string) schema.Parser {
	switch language {
	case avro:
		return avroschema.Parse
	case protobuf:
		return protoschema.Parse
	case jsonSchema:
		return jsonschema.Parse
	}
	return nil
}

// parse parses a content of a context, with the schemas that it refers to. Those may be softly deleted.
func (c *call) parse(context string, of *content, budget *schema.Budget) (schema.Schema, error) {
	parser := parserOf(of.language)
	if parser == nil {
		return nil, fmt.Errorf("the schemaType %.40q is none of AVRO, PROTOBUF and JSON", of.language)
	}
	r, err := c.state.readReferences(context, of)
	if err != nil {
		return nil, err
	}
	if err := budget.Spend((len(of.text) + r.bytes) / bytesPerStep); err != nil {
		return nil, err
	}
	if err := c.space.reserve(of.language, of.text, r.sources); err != nil {
		return nil, err
	}
	return parser(of.text, r.sources)
}

// parseStored parses a version. Its error is for the caller.
func (c *call) parseStored(v *version) (schema.Schema, error) {
	parsed, err := c.parse(contextOf(v.subject), &v.content, c.budget)
	if errors.Is(err, schema.ErrTooCostly) {
		return nil, tooCostly()
	} else if err != nil {
		return nil, errorf(codeInvalidSchema, "The stored %v cannot be used: %v", v, err)
	}
	return parsed, nil
}

func tooCostly() error {
	return errorf(codeInvalidSchema, "The schemas are too costly to compare: simplify the schema, delete old versions, "+
		"or choose a compatibility level that is not transitive, or NONE")
}

// A referenceReader collects the texts that a schema needs. Each follows those that it needs itself.
type referenceReader struct {
	state    *state
	open     map[*version]bool // those whose references are being read
	names    map[string]bool
	sources  []schema.Source
	subjects []string // of the sources
	bytes    int
}

func (s *state) readReferences(context string, of *content) (*referenceReader, error) {
	r := &referenceReader{state: s, open: map[*version]bool{}, names: map[string]bool{}}
	return r, r.add(context, of.references)
}

func (r *referenceReader) add(context string, references []reference) error {
	for _, ref := range references {
		v := r.state.version(referredName(context, ref), ref.Version)
		switch {
		case v == nil:
			return missingReference(ref)
		case r.open[v]:
			return fmt.Errorf("its references have a cycle through %v", v)
		case r.names[ref.Name]:
			continue
		}
		r.names[ref.Name] = true
		r.bytes += len(v.text)
		if err := schema.CheckReferences(len(r.names), r.bytes); err != nil {
			return err
		}
		r.open[v] = true
		if err := r.add(contextOf(v.subject), v.references); err != nil {
			return err
		}
		delete(r.open, v)
		r.sources = append(r.sources, schema.Source{Name: ref.Name, Text: v.text})
		r.subjects = append(r.subjects, v.subject)
	}
	return nil
}

func missingReference(ref reference) error {
	return fmt.Errorf("its reference %.200q names version %d of subject %.200q, which does not exist: register that first",
		ref.Name, ref.Version, ref.Subject)
}

// textSums are the sums of the texts by which a lookup finds a version. They are zero if it cannot be parsed.
type textSums struct {
	// canonical can differ from the stored text, if another registry or another version of one wrote that.
	canonical [sha256.Size]byte
	// resolved has the references in the text, as a serializer sends an Avro schema.
	resolved [sha256.Size]byte
	// sorted is the sortedSum of the canonical text, if the version mayBeSorted.
	sorted [sha256.Size]byte
	// recordNames are those of the schema with which the version's subject ends.
	recordNames []string
}

func (c *call) textsOf(v *version) (*textSums, error) {
	if sums := v.texts.Load(); sums != nil {
		return sums, nil
	}
	// A verdict must not depend on what is cached. So only time bounds this work, and a request that is sent again continues it.
	budget := schema.NewBudget(stepsMax)
	if c.isCheap {
		budget = c.budget
	} else if c.space.ctx.Err() != nil {
		return nil, errBusy
	}
	sums := &textSums{}
	parsed, err := c.parse(contextOf(v.subject), &v.content, budget)
	if errors.Is(err, schema.ErrTooCostly) {
		return nil, tooCostly()
	} else if err != nil { // it must not block the versions after it
		return sums, nil
	}
	sums.canonical = sha256.Sum256([]byte(parsed.Canonical()))
	for _, name := range parsed.RecordNames() {
		if name != "" && strings.HasSuffix(v.subject, name) {
			sums.recordNames = append(sums.recordNames, strings.Clone(name))
		}
	}
	if v.mayBeSorted {
		sums.sorted = sortedSum(parsed.Canonical())
	}
	if len(v.references) > 0 {
		if text, err := parsed.Formatted("resolved"); err == nil {
			sums.resolved = sha256.Sum256([]byte(text))
		}
	}
	v.texts.Store(sums)
	return sums, nil
}

// sortedSum does not depend on the order of the members of JSON objects.
func sortedSum(text string) [sha256.Size]byte {
	if value, err := orderedjson.Parse(text, orderedjson.Options{}); err == nil {
		text = value.Sorted().String()
	}
	return sha256.Sum256([]byte(text))
}

// means reports whether a version has the schema of a candidate. It does not compare their metadata.
func (c *call) means(v *version, wanted *candidate) (bool, error) {
	sameReferences := slices.Equal(v.references, wanted.references)
	if v.language != wanted.language || (!sameReferences && len(wanted.references) > 0) {
		return false, nil
	}
	if sameReferences && v.text == wanted.text {
		return true, nil
	}
	sums, err := c.textsOf(v)
	if err != nil {
		return false, err
	}
	if sameReferences {
		return sums.canonical == wanted.textSum || (v.mayBeSorted && sums.sorted == wanted.sortedSum()), nil
	}
	return sums.resolved == wanted.textSum, nil
}
