package jsonschema

import "fmt"

func (c *comparison) objects(w, r *node, at *place) {
	written, read := w.members, r.members
	if !c.spend(written.steps + read.steps) {
		return
	}
	for _, name := range written.properties.names {
		if property := read.properties.byName[name]; property == nil {
			c.onlyWritten(w, r, name, at)
		} else {
			c.compare(written.properties.byName[name], property, at.property(name))
			if read.required[name] && !written.required[name] && !property.hasDefault {
				c.report(finding{code: "REQUIRED_ATTRIBUTE_ADDED", at: at.property(name), words: becomesRequired})
			}
		}
	}
	for _, name := range read.properties.names {
		if written.properties.byName[name] == nil {
			c.onlyRead(w, r, name, at)
		}
	}
	c.others(w, r, at, "ADDITIONAL_PROPERTIES", "properties that it does not list", at.property("*"))
	c.dependencies(written, read, at)
}

// onlyWritten checks a property that only the writer lists.
func (c *comparison) onlyWritten(w, r *node, name string, parent *place) {
	property, at := w.members.properties.byName[name], parent.property(name)
	switch cover := c.cover(r, name, at); {
	case isOpen(r):
	case cover != nil:
		if c.breaks(property, cover, at) {
			c.report(finding{code: "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", at: at, words: notCoveredByReader})
		}
	case property.kind != nothing:
		c.report(finding{code: "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", at: at, words: propertyNotAllowed})
	}
}

// onlyRead checks a property that only the reader lists.
func (c *comparison) onlyRead(w, r *node, name string, parent *place) {
	property, at := r.members.properties.byName[name], parent.property(name)
	isRequired := r.members.required[name]
	if isOpen(w) {
		switch {
		case property.kind == anything:
		case !isRequired:
			c.report(finding{code: "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", at: at, words: addedToOpenObject, read: parent})
		case property.hasDefault:
			const code = "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL"
			c.report(finding{code: code, at: at, words: addedToOpenObject, read: parent})
		default:
			c.report(finding{code: "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", at: at, words: requiredInOpenObject, read: parent})
		}
		return
	}
	if cover := c.cover(w, name, at); cover != nil && c.breaks(cover, property, at) {
		c.report(finding{code: "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", at: at, words: notCoveredByWriter})
	}
	if isRequired && !property.hasDefault {
		c.report(finding{code: "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", at: at, words: becomesRequired})
	}
}

// isOpen reports whether an object or an array allows any value in what it does not list.
func isOpen(n *node) bool {
	hasPatterns := n.members != nil && len(n.members.patterns) > 0
	return !n.closed && n.others == nil && !hasPatterns
}

// cover returns the schema that an object has for a property that it does not list, or nil.
func (c *comparison) cover(n *node, name string, at *place) *node {
	for _, p := range n.members.patterns {
		if !c.spend(1) {
			return nil
		}
		matches, err := p.pattern.matches(name, c.budget)
		if err != nil {
			c.err = fmt.Errorf("%w: at %s, in matching patternProperties", err, at)
		}
		if matches {
			return p.schema
		}
	}
	return n.others
}

// others compares what two objects or arrays say about the properties or items that they do not list.
func (c *comparison) others(w, r *node, at *place, code, what string, othersAt *place) {
	switch {
	case w.closed:
	case r.closed:
		c.report(finding{code: code + "_REMOVED", at: at, words: othersForbidden, name: what})
	case r.others == nil:
	case w.others == nil:
		c.report(finding{code: code + "_NARROWED", at: at, words: othersRestricted, name: what})
	default:
		c.compare(w.others, r.others, othersAt)
	}
}

func (c *comparison) dependencies(written, read *objectKeywords, at *place) {
	for _, name := range read.dependentNames.names {
		given, needed := written.dependentNames.byName[name], read.dependentNames.byName[name]
		missing := firstMissing(needed, given)
		if missing < 0 {
			continue
		}
		f := finding{code: "DEPENDENCY_ARRAY_CHANGED", at: at.property(name), words: dependencyAdded, read: at.property(needed[missing])}
		if given == nil {
			f.code = "DEPENDENCY_ARRAY_ADDED"
		} else if firstMissing(given, needed) < 0 {
			f.code = "DEPENDENCY_ARRAY_EXTENDED"
		}
		c.report(f)
	}
	for _, name := range read.dependentSchemas.names {
		if given := written.dependentSchemas.byName[name]; given != nil {
			c.compare(given, read.dependentSchemas.byName[name], at)
		} else {
			c.report(finding{code: "DEPENDENCY_SCHEMA_ADDED", at: at.property(name), words: dependentSchemaAdded})
		}
	}
}
