package schemaregistry

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/quire-log/quire/internal/serde/schema"
)

// versionProperty is the property of the metadata that has a version's number, if a request has named that number. It makes the
// content differ from that of earlier versions, so that an earlier schema can become the latest again.
const versionProperty = "confluent:version"

// A schemaRequest is the body of a request that registers, looks up or tests a schema.
type schemaRequest struct {
	Schema     string          `json:"schema"`
	Language   string          `json:"schemaType"`
	References []reference     `json:"references"`
	Metadata   *schemaMetadata `json:"metadata"`
	ID         *int32          `json:"id"`
	// Version is the number that the new version must get, or latest if the schema must become the latest version.
	Version int32 `json:"version"`

	RuleSet      *ruleSet          `json:"ruleSet"`
	TagsToAdd    []json.RawMessage `json:"schemaTagsToAdd"`
	TagsToRemove []json.RawMessage `json:"schemaTagsToRemove"`
}

// A ruleSet is only read to be refused. Some clients send an empty one.
type ruleSet struct{ MigrationRules, DomainRules, EncodingRules []json.RawMessage }

func (r *ruleSet) hasRules() bool {
	return r != nil && len(r.MigrationRules)+len(r.DomainRules)+len(r.EncodingRules) > 0
}

func (r *schemaRequest) namesID() bool { return r.ID != nil && *r.ID >= 0 }

func (r *schemaRequest) isEmpty() bool { return strings.TrimSpace(r.Schema) == "" }

func (c *call) decodeSchema() (r schemaRequest, _ error) {
	switch err := c.decode(&r); {
	case err != nil:
		return r, err
	case r.RuleSet.hasRules():
		return r, unsupported("rules: remove the ruleSet")
	case len(r.TagsToAdd)+len(r.TagsToRemove) > 0:
		return r, unsupported("tags: remove schemaTagsToAdd and schemaTagsToRemove")
	case len(r.Schema) > schema.TextBytesMax:
		return r, errorf(codeTooLarge, "The schema is too large: it has %d bytes, and the limit is %d", len(r.Schema), schema.TextBytesMax)
	}
	return r, nil
}

// A candidate is the schema of a request, in the form in which it would be stored.
type candidate struct {
	content
	subject   string
	config    subjectConfig
	parsed    schema.Schema
	textSum   [sha256.Size]byte
	sortedSum func() [sha256.Size]byte
}

// candidateOf parses the schema of a request for a subject. An empty schema stands for that of the latest version.
func (c *call) candidateOf(subject string, config subjectConfig, r schemaRequest) (*candidate, error) {
	n := &candidate{subject: subject, config: config}
	n.language, n.text, n.references = cmp.Or(r.Language, avro), r.Schema, slices.Clone(r.References)
	n.metadata = mergeMetadata(r.Metadata)
	if r.isEmpty() { // the request changes only the metadata
		previous := c.state.version(subject, latest)
		if previous == nil {
			return nil, invalidSchema(errors.New("it is empty"))
		}
		n.language, n.text, n.references = previous.language, previous.text, previous.references
	} else if err := c.pinReferences(n); err != nil {
		return nil, err
	}
	var err error
	if n.parsed, err = c.parse(contextOf(subject), &n.content, c.budget); err != nil {
		return nil, invalidSchema(err)
	}
	n.text = n.parsed.Canonical()
	if c.flag("normalize") || isTrue(n.config.Normalize) {
		if n.text, err = n.parsed.Normalized(); err != nil {
			return nil, invalidSchema(err)
		}
		slices.SortStableFunc(n.references, func(a, b reference) int { return strings.Compare(a.Name, b.Name) })
		n.references = slices.Compact(n.references)
	}
	n.textSum = sha256.Sum256([]byte(n.text))
	n.sortedSum = sync.OnceValue(func() [sha256.Size]byte { return sortedSum(n.text) })
	return n, nil
}

// pinReferences replaces a reference to the latest version by its number, and checks that the caller may read what it refers to.
func (c *call) pinReferences(n *candidate) error {
	for i, ref := range n.references {
		if ref.Name == "" || ref.Subject == "" {
			return invalidSchema(errors.New("a reference needs a name, a subject and a version"))
		}
		subject := referredName(contextOf(n.subject), ref)
		if err := c.require(readSubject, subject); err != nil {
			return err
		}
		v := c.state.version(subject, ref.Version)
		if v == nil {
			return invalidSchema(missingReference(ref))
		}
		n.references[i].Version = v.number
	}
	return nil
}

// validate has the checks that only a new schema must pass.
func (c *call) validate(n *candidate) error {
	for _, ref := range n.references {
		if v := c.state.referredTo(n.subject, ref); v == nil || v.deleted {
			return invalidSchema(missingReference(ref))
		}
	}
	if s, ok := n.parsed.(interface{ ValidateFields() error }); ok && isTrue(n.config.ValidateFields) {
		if err := s.ValidateFields(); err != nil {
			return invalidSchema(err)
		}
	}
	if check := n.config.ValidateNewSchemas; check != nil && !*check {
		return nil
	}
	if err := n.parsed.Validate(); err != nil {
		return invalidSchema(err)
	}
	return nil
}

// findAmong returns the last of the versions that has the candidate's schema and metadata, or nil.
func (c *call) findAmong(versions []*version, n *candidate) (*version, error) {
	for _, v := range slices.Backward(versions) { // this needs no parsing, and is what a serializer usually finds
		if v.text == n.text && v.language == n.language && slices.Equal(v.references, n.references) && v.metadata.equal(n.metadata) {
			return v, nil
		}
	}
	for _, v := range slices.Backward(versions) {
		if !v.matchesMetadata(n.metadata) {
			continue
		}
		if same, err := c.means(v, n); err != nil || same {
			return v, err
		}
	}
	return nil, nil
}

// matchesMetadata compares versionProperty only if it is wanted. A version without that property matches its own number.
func (v *version) matchesMetadata(wanted *schemaMetadata) bool {
	stored, number := v.metadata.property(versionProperty), wanted.property(versionProperty)
	switch {
	case stored == "" && number == "":
		return v.metadata.equal(wanted)
	case number != "" && number != cmp.Or(stored, strconv.Itoa(int(v.number))):
		return false
	}
	return withVersion(v.metadata, 0).equal(withVersion(wanted, 0))
}

// inherit gives a candidate without metadata that of the subject's latest version, and adds what the config has.
func (c *call) inherit(n *candidate) {
	if previous := c.state.version(n.subject, latest); n.metadata == nil && previous != nil {
		n.metadata = previous.metadata
	}
	n.metadata = mergeMetadata(n.config.DefaultMetadata, n.metadata, n.config.OverrideMetadata)
}

func withVersion(m *schemaMetadata, number int32) *schemaMetadata {
	return mergeMetadata(m, &schemaMetadata{Properties: map[string]string{versionProperty: strconv.Itoa(int(number))}})
}

func isTrue(b *bool) bool { return b != nil && *b }
