package schemaregistry

import (
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/tidwall/gjson"
)

// A content is all that an id stands for. It does not change once a version has it.
type content struct {
	language   string // AVRO, PROTOBUF or JSON
	text       string
	references []reference
	metadata   *schemaMetadata
	// ruleSet can only come from Confluent's registry. It is served as it is, because the serializers are what runs the rules.
	ruleSet json.RawMessage
}

// A reference names a version that a schema needs. Its subject is relative to the context of the schema.
type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// schemaMetadata is what an application says about a schema.
type schemaMetadata struct {
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties map[string]string   `json:"properties,omitempty"`
	Sensitive  []string            `json:"sensitive,omitempty"`
}

// A version is a schema under a subject.
type version struct {
	content
	subject   string
	number    int32
	id        int32
	guid      guid
	deleted   bool  // softly
	timestamp int64 // of its record
	offset    int64 // likewise
	// mayBeSorted means that its record is in the form of Karapace, which sorts the members of a schema's JSON objects.
	mayBeSorted bool
	// texts caches what a lookup compares. It is shared with the copies of this version that mark it as deleted.
	texts *atomic.Pointer[textSums]
}

func (v *version) String() string {
	return fmt.Sprintf("version %d of subject '%s'", v.number, v.subject)
}

func (c *content) equal(other *content) bool {
	return c.language == other.language && c.text == other.text && slices.Equal(c.references, other.references) &&
		c.metadata.equal(other.metadata) && bytes.Equal(c.ruleSet, other.ruleSet)
}

// A guid identifies a content in all contexts. It is Confluent's MD5 sum, which different contents can share.
type guid [md5.Size]byte

func (g guid) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

func (c *content) sum() guid {
	b := []byte(c.text)
	for _, r := range c.references {
		b = binary.BigEndian.AppendUint32(append(b, r.Name+r.Subject...), uint32(r.Version))
	}
	if c.metadata != nil {
		b = c.metadata.appendTexts(append(b, 1))
	}
	if c.ruleSet != nil {
		b = appendRuleTexts(append(b, 1), gjson.ParseBytes(c.ruleSet))
	}
	return md5.Sum(b)
}

func (m *schemaMetadata) appendTexts(b []byte) []byte {
	for _, path := range slices.Sorted(maps.Keys(m.Tags)) {
		b = append(b, path...)
		for _, tag := range m.Tags[path] {
			b = append(b, tag...)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(m.Properties)) {
		b = append(b, key+m.Properties[key]...)
	}
	for _, key := range m.Sensitive {
		b = append(b, key...)
	}
	return b
}

// appendRuleTexts appends the keys and values that count in a GUID. Confluent's registry has stored the lists and maps in order.
func appendRuleTexts(b []byte, ruleSet gjson.Result) []byte {
	for _, list := range []string{"migrationRules", "domainRules", "encodingRules"} {
		for _, rule := range ruleSet.Get(list).Array() {
			for _, name := range []string{"name", "doc", "kind", "mode", "type", "tags", "params", "expr", "onSuccess", "onFailure"} {
				for key, value := range rule.Get(name).ForEach {
					b = append(b, key.Str+value.Str...)
				}
			}
			if rule.Get("disabled").Bool() {
				b = append(b, 1)
			}
		}
	}
	return append(b, ruleSet.Get("enableAt").Str...)
}

// mergeMetadata returns the union of its arguments in the stored form, or nil if all are nil. A later property replaces an earlier one.
func mergeMetadata(all ...*schemaMetadata) (merged *schemaMetadata) {
	for _, m := range all {
		if m == nil {
			continue
		}
		if merged == nil {
			merged = &schemaMetadata{Tags: map[string][]string{}, Properties: map[string]string{}}
		}
		for path, tags := range m.Tags {
			merged.Tags[path] = union(merged.Tags[path], tags)
		}
		maps.Copy(merged.Properties, m.Properties)
		merged.Sensitive = union(merged.Sensitive, m.Sensitive)
	}
	return merged
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func (m *schemaMetadata) equal(other *schemaMetadata) bool {
	return reflect.DeepEqual(mergeMetadata(m), mergeMetadata(other))
}

// property returns "" if m is nil.
func (m *schemaMetadata) property(key string) string {
	if m == nil {
		return ""
	}
	return m.Properties[key]
}
