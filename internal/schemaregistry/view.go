package schemaregistry

import (
	"encoding/json"
	"slices"
	"strings"
)

// A schemaView is a version as the API shows it. Each route leaves out some fields.
type schemaView struct {
	Subject    string          `json:"subject,omitempty"`
	Version    int32           `json:"version,omitempty"`
	ID         int32           `json:"id,omitempty"`
	GUID       string          `json:"guid"`
	Language   string          `json:"schemaType"`
	References []reference     `json:"references,omitempty"`
	Metadata   *schemaMetadata `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
	Schema     string          `json:"schema"`
	MaxID      int32           `json:"maxId,omitempty"`
	Timestamp  int64           `json:"ts,omitempty"`
	Deleted    *bool           `json:"deleted,omitempty"`
	Aliases    []string        `json:"aliases,omitempty"`
}

// view applies the parameters format, such as "serialized" for Protobuf, and referenceFormat.
func (c *call) view(v *version) (schemaView, error) {
	view := schemaView{
		Subject: v.subject, Version: v.number, ID: v.id, GUID: v.guid.String(), Language: v.language, References: v.references,
		Metadata: v.metadata, RuleSet: v.ruleSet, Schema: v.text, Timestamp: v.timestamp, Deleted: &v.deleted,
	}
	if c.query.Get("referenceFormat") == "qualified" {
		view.References = slices.Clone(v.references)
		for i, ref := range v.references {
			view.References[i].Subject = referredName(contextOf(v.subject), ref)
		}
	}
	format := c.query.Get("format")
	if format == "" {
		return view, nil
	}
	parsed, err := c.parseStored(v)
	if err != nil {
		return view, err
	}
	if strings.EqualFold(format, "resolved") && v.language == avro { // the other languages have no such format
		if err := c.requireReferences(v); err != nil {
			return view, err
		}
	}
	if view.Schema, err = parsed.Formatted(format); err != nil {
		return view, errorf(codeInvalidSchema, "The stored %v has no format %.40q: %v", v, format, err)
	}
	return view, nil
}
