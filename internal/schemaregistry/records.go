package schemaregistry

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"sync/atomic"

	"github.com/tidwall/gjson"
)

// The types of keys in the topic.
const (
	schemaKey        = "SCHEMA"
	configKey        = "CONFIG"
	modeKey          = "MODE"
	contextKey       = "CONTEXT"
	deleteSubjectKey = "DELETE_SUBJECT"
	// clearSubjectKey removes the softly deleted versions of a subject or a context. Only Confluent's registry writes it.
	clearSubjectKey = "CLEAR_SUBJECT"
	// noopKey marks a record that other registries ignore. With a subject that ends in lastIDSubject, it holds a context's highest id.
	noopKey       = "NOOP"
	lastIDSubject = "__quire_last_id"

	defaultTenant = "default"
)

// A key is the key of a record. Compaction compares its bytes, so the fields are in the order in which Confluent's registry writes them.
type key struct {
	Type    string `json:"keytype"`
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	Tenant  string `json:"tenant,omitempty"`
	Context string `json:"context,omitempty"`
	Magic   int    `json:"magic"`
}

// A change is a record to be written. A nil value is a tombstone.
type change struct {
	key   key
	value any
}

type schemaValue struct {
	Subject    string          `json:"subject"`
	Version    int32           `json:"version"`
	ID         int32           `json:"id"`
	Language   string          `json:"schemaType"`
	References []reference     `json:"references,omitempty"`
	Metadata   *schemaMetadata `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
	Schema     string          `json:"schema"`
	Deleted    bool            `json:"deleted"`
}

type configValue struct {
	Subject string `json:"subject,omitempty"`
	subjectConfig
}

type modeValue struct {
	Subject string `json:"subject,omitempty"`
	Mode    string `json:"mode"`
}

// A deleteSubjectValue softly deletes the versions up to Version.
type deleteSubjectValue struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

type contextValue struct {
	Tenant  string `json:"tenant"`
	Context string `json:"context"`
}

type lastIDValue struct {
	ID int32 `json:"id"`
}

func (v *version) key() key {
	return key{Type: schemaKey, Subject: v.subject, Version: v.number, Magic: 1}
}

// change returns the record that stores v.
func (v *version) change() change {
	return change{v.key(), schemaValue{v.subject, v.number, v.id, v.language, v.references, v.metadata, v.ruleSet, v.text, v.deleted}}
}

func keyOfContext(context string) key {
	return key{Type: contextKey, Tenant: defaultTenant, Context: context}
}

// marshal is json.Marshal without the escapes for HTML, which Confluent's registry does not write.
func marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

// decodeKey reads a key as any registry spells it. It uses gjson, as decodeVersion does, since the two set the time of a start.
func decodeKey(text string) (k key, _ error) {
	if !gjson.Valid(text) {
		return k, errors.New("its key is not JSON")
	}
	for name, value := range gjson.Parse(text).ForEach {
		switch name.Str {
		case "keytype":
			k.Type = value.Str
		case "subject":
			k.Subject = value.Str
		case "version":
			k.Version = positive(value)
		case "tenant":
			k.Tenant = value.Str
		case "context":
			k.Context = value.Str
		}
	}
	switch {
	case k.Type == "":
		return k, errors.New("its key has no keytype")
	case k.Type == schemaKey && (k.Subject == "" || k.Version == 0):
		return k, errors.New("its key lacks a subject or a version")
	case k.Type == schemaKey:
		k.Magic = 1
	}
	return k, nil
}

// positive returns 0 for all but a positive 32-bit integer.
func positive(number gjson.Result) int32 {
	if n := int32(number.Int()); n > 0 && float64(n) == number.Num {
		return n
	}
	return 0
}

// decodeVersion reads the value of a SCHEMA record. If that fails, the result still has the id if it could be read.
func decodeVersion(k key, text string) (*version, error) {
	v := &version{subject: k.Subject, number: k.Version, texts: new(atomic.Pointer[textSums])}
	var err error
	for name, value := range gjson.Parse(text).ForEach {
		if value.Type == gjson.Null {
			continue
		}
		switch name.Str {
		case "id":
			v.id = positive(value)
		case "schemaType":
			v.language = languageNamed(value.Str)
		case "schema":
			v.text, v.mayBeSorted = value.Str, v.language == "" // Confluent's registry writes the schemaType first
		case "deleted":
			v.deleted = value.Bool()
		case "references":
			err = cmp.Or(err, json.Unmarshal([]byte(value.Raw), &v.references))
		case "metadata":
			err = cmp.Or(err, json.Unmarshal([]byte(value.Raw), &v.metadata))
		case "ruleSet":
			v.ruleSet = []byte(value.Raw)
		}
	}
	switch {
	case !gjson.Valid(text):
		return v, errors.New("its value is not JSON")
	case err != nil: // which quotes the value; keeps I14
		return v, errors.New("its references or its metadata cannot be read")
	case v.id == 0 || v.text == "":
		return v, errors.New("its value lacks an id or a schema")
	}
	v.language = cmp.Or(v.language, avro)
	v.metadata = mergeMetadata(v.metadata)
	v.guid = v.sum()
	return v, nil
}
