package schemaregistry

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
)

// A subjectConfig is the config of a subject, or of the subjects of a context that have none of their own.
type subjectConfig struct {
	Alias              string `json:"alias,omitempty"`
	Normalize          *bool  `json:"normalize,omitempty"`
	ValidateFields     *bool  `json:"validateFields,omitempty"`
	ValidateNewSchemas *bool  `json:"validateNewSchemas,omitempty"`
	Level              string `json:"compatibilityLevel,omitempty"`
	// Policy is STRICT or LENIENT. The second lets a JSON Schema add and remove optional properties freely.
	Policy string `json:"compatibilityPolicy,omitempty"`
	// Group names a property of the metadata. Only versions with the same value of it are compared.
	Group            string          `json:"compatibilityGroup,omitempty"`
	DefaultMetadata  *schemaMetadata `json:"defaultMetadata,omitempty"`
	OverrideMetadata *schemaMetadata `json:"overrideMetadata,omitempty"`

	// Only Confluent's registry uses the rest. What it has stored is kept.
	AliasForDeks    string          `json:"aliasForDeks,omitempty"`
	ValidateRules   *bool           `json:"validateRules,omitempty"`
	DefaultRuleSet  json.RawMessage `json:"defaultRuleSet,omitempty"`
	OverrideRuleSet json.RawMessage `json:"overrideRuleSet,omitempty"`
}

// A configRequest is a config as a request and its response have it: the level has another name there.
type configRequest struct {
	subjectConfig
	Compatibility string `json:"compatibility,omitempty"`
}

// inherited returns the entry of a name, or else that of its context, or else that of all contexts.
func inherited[V any](s *state, entries map[string]V, name string) (v V) {
	for _, scope := range []string{name, joinName(contextOf(name), ""), allContexts} {
		if v, ok := lookUp(s, entries, scope); ok {
			return v
		}
	}
	return v
}

// configOf returns the config that applies to a subject. As in Confluent's registry, the nearest one applies as a whole.
func (s *state) configOf(name string) subjectConfig { return inherited(s, s.configs, name).withLevel() }

func (c subjectConfig) withLevel() subjectConfig {
	c.Level = cmp.Or(c.Level, defaultLevel)
	return c
}

func (c subjectConfig) addsMetadata() bool {
	return c.DefaultMetadata != nil || c.OverrideMetadata != nil
}

// readableScope returns the subject or context of the path. Every user may read the config and the mode of a context.
func (c *call) readableScope() (string, error) {
	name := c.scope()
	if isContext(name) {
		return name, nil
	}
	return name, c.require(readSubject, name)
}

func showConfig(c *call) (any, error) {
	name, err := c.readableScope()
	if err != nil {
		return nil, err
	}
	if c.flag("defaultToGlobal") {
		return c.state.configOf(name), nil
	}
	config, has := lookUp(c.state, c.state.configs, name)
	if !has && !hasDefaults(name) {
		return nil, errorf(codeNoConfig, "Subject '%s' does not have subject-level compatibility configured", name)
	}
	return config.withLevel(), nil
}

// setConfig changes the fields that the request has, and clears those that it sets to null.
func setConfig(c *call) (any, error) {
	name := c.scope()
	if err := cmp.Or(c.require(configure, name), checkName(name)); err != nil {
		return nil, err
	}
	var changed map[string]json.RawMessage
	var asked configRequest
	if err := cmp.Or(c.decode(&asked), c.decode(&changed)); err != nil {
		return nil, err
	}
	if err := asked.check(); err != nil {
		return nil, err
	}
	if isReadOnly(c.state.modeOf(name)) {
		return nil, readOnlyError(name)
	}
	stored, exists := lookUp(c.state, c.state.configs, name)
	// The nearest config applies as a whole. In Confluent's registry, asking for this policy therefore also lowers the level to BACKWARD.
	inherited := c.state.configOf(name).Level
	if !exists && strings.EqualFold(asked.Policy, lenient) && inherited != defaultLevel && inherited != "NONE" {
		stored.Level = inherited
	}
	next, err := configRequest{stored, stored.Level}.with(changed)
	if err != nil {
		return nil, err
	}
	next.Compatibility, next.Policy = strings.ToUpper(next.Compatibility), strings.ToUpper(next.Policy)
	next.DefaultMetadata, next.OverrideMetadata = mergeMetadata(next.DefaultMetadata), mergeMetadata(next.OverrideMetadata)
	next.Level = next.Compatibility
	c.add(key{Type: configKey, Subject: name}, configValue{name, next.subjectConfig})
	next.Level = ""
	return next, nil
}

func (r configRequest) check() error {
	hasRules := func(text json.RawMessage) bool {
		var rules *ruleSet
		return text != nil && (json.Unmarshal(text, &rules) != nil || rules.hasRules())
	}
	switch {
	case r.Compatibility != "" && !slices.Contains(levels, strings.ToUpper(r.Compatibility)):
		return errorf(codeInvalidLevel, "Invalid compatibility level %.40q: expected one of %s",
			r.Compatibility, strings.Join(levels, ", "))
	case hasRules(r.DefaultRuleSet) || hasRules(r.OverrideRuleSet):
		return unsupported("rules: remove defaultRuleSet and overrideRuleSet")
	case r.Policy != "" && !slices.Contains([]string{"STRICT", lenient}, strings.ToUpper(r.Policy)):
		return errorf(codeInvalidLevel, "Invalid compatibilityPolicy %.40q: expected STRICT or LENIENT", r.Policy)
	}
	return checkName(r.Alias)
}

// with returns a copy in which the changed fields are replaced.
func (r configRequest) with(changed map[string]json.RawMessage) (next configRequest, _ error) {
	text, err := json.Marshal(r)
	if err != nil {
		return next, err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(text, &fields); err != nil {
		return next, err
	}
	for name, value := range changed {
		if string(value) == "null" {
			delete(fields, name)
		} else {
			fields[name] = value
		}
	}
	if text, err = json.Marshal(fields); err != nil {
		return next, err
	}
	err = json.Unmarshal(text, &next)
	return next, err
}

func deleteConfig(c *call) (any, error) {
	name := c.scope()
	if err := c.require(configure, name); err != nil {
		return nil, err
	}
	config, has := lookUp(c.state, c.state.configs, name)
	switch {
	case !has && !hasDefaults(name):
		return nil, noSubject(name)
	case isReadOnly(c.state.modeOf(name)):
		return nil, readOnlyError(name)
	case has:
		c.add(key{Type: configKey, Subject: name}, nil)
	}
	return config.withLevel(), nil
}
