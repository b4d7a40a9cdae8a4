package schemaregistry

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/serde/schema"
)

const (
	// reservedProperty is the property of the metadata that lists, with commas, the names that no field may have.
	reservedProperty  = "confluent:reserved"
	reservedFieldCode = "RESERVED_FIELD"
)

func reservedNames(m *schemaMetadata) map[string]bool {
	names := map[string]bool{}
	for name := range strings.SplitSeq(m.property(reservedProperty), ",") {
		names[strings.TrimSpace(name)] = true
	}
	delete(names, "")
	return names
}

// checkReservedFields applies validateFields, at every level: a schema uses no name that it reserves, and reserves all that the
// last of the earlier versions does.
func checkReservedFields(n *candidate, earlier []*version) (problems []problem) {
	if !isTrue(n.config.ValidateFields) {
		return nil
	}
	add := func(v *version, name, what, remedy string) {
		found := schema.Incompatibility{Code: reservedFieldCode, Path: name, Problem: what, Remedy: remedy}
		problems = append(problems, problem{Incompatibility: found, earlier: v})
	}
	reserved := reservedNames(n.metadata)
	for _, name := range n.parsed.FieldNames() {
		if reserved[name] {
			add(nil, name, fmt.Sprintf("the field %s has a name that %s reserves", name, reservedProperty), "rename the field")
		}
	}
	if len(earlier) == 0 {
		return problems
	}
	last := earlier[len(earlier)-1]
	for _, name := range slices.Sorted(maps.Keys(reservedNames(last.metadata))) {
		if !reserved[name] {
			add(last, name, fmt.Sprintf("version %d reserves the name %s, but the new schema does not", last.number, name),
				"add the name to the property "+reservedProperty+" of the metadata")
		}
	}
	return problems
}
