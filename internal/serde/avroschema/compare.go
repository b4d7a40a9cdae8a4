package avroschema

import (
	"slices"

	"github.com/quire-log/quire/internal/serde/schema"
)

const (
	// CompareDepthMax bounds how many types deep a comparison goes. Named types can form a chain that is deeper than their JSON.
	CompareDepthMax = 10 * DepthMax
	// bytesPerStep is how many bytes of names count as one step. A name counts as at least nameBytesMin.
	bytesPerStep = 256
	nameBytesMin = 32
)

// The errorTypes of Confluent's registry. It has none for an ambiguous alias, which it reports as a failure of its check.
const (
	codeName           = "NAME_MISMATCH"
	codeSize           = "FIXED_SIZE_MISMATCH"
	codeSymbols        = "MISSING_ENUM_SYMBOLS"
	codeDefault        = "READER_FIELD_MISSING_DEFAULT_VALUE"
	codeType           = "TYPE_MISMATCH"
	codeBranch         = "MISSING_UNION_BRANCH"
	codeAmbiguousAlias = "AMBIGUOUS_FIELD_ALIAS"
)

// promotions lists, for a reader's primitive type, the other types that it reads.
var promotions = map[string][]string{
	"long":   {"int"},
	"float":  {"int", "long"},
	"double": {"int", "long", "float"},
	"bytes":  {"string"},
	"string": {"bytes"},
}

type pair struct{ reader, writer *Type }

// A mismatch is why a reader's type cannot read a writer's. Mismatches form a graph without cycles, which an explainer puts into words.
type mismatch struct {
	pair
	faults []fault
}

// A fault is one reason for a mismatch. It has a code, a cause in the types inside the pair, or both.
type fault struct {
	code  string
	field *Field // the reader's field that it is about, or nil
	cause *mismatch
}

// A comparer applies Avro's rules of schema resolution.
type comparer struct {
	budget *schema.Budget
	err    error
	depth  int
	// results has nil for a pair that matches, and for one that is being compared: a recursive use adds no fault of its own.
	results map[pair]*mismatch
}

func (s *parsed) Compare(earlier schema.Schema, d schema.Direction, b *schema.Budget) ([]schema.Incompatibility, error) {
	reader, writer := s.root, earlier.(*parsed).root
	if d == schema.Forward {
		reader, writer = writer, reader
	}
	c := comparer{budget: b, results: map[pair]*mismatch{}}
	m := c.compare(reader, writer)
	if m == nil || c.err != nil {
		return nil, c.err
	}
	return explain(m, d, b)
}

// spend pays for one step and for looking at so many bytes of names. It reports whether the comparison may go on. keeps I3
func (c *comparer) spend(bytes int) bool {
	if c.err == nil {
		c.err = c.budget.Spend(1 + bytes/bytesPerStep)
	}
	return c.err == nil
}

func bytesOf(names ...string) (sum int) {
	for _, name := range names {
		sum += max(len(name), nameBytesMin)
	}
	return sum
}

func (c *comparer) compare(reader, writer *Type) *mismatch {
	if c.depth > CompareDepthMax {
		c.err = schema.ErrTooCostly
	}
	if !c.spend(0) || readsPrimitive(reader, writer) {
		return nil
	}
	key := pair{reader, writer}
	if m, seen := c.results[key]; seen {
		return m
	}
	c.results[key] = nil
	c.depth++
	if faults := c.faults(reader, writer); len(faults) > 0 {
		c.results[key] = &mismatch{key, faults}
	}
	c.depth--
	return c.results[key]
}

func readsPrimitive(reader, writer *Type) bool {
	if reader.Kind == writer.Kind {
		return primitives[reader.Kind] != nil
	}
	return slices.Contains(promotions[reader.Kind], writer.Kind)
}

func (c *comparer) faults(reader, writer *Type) (faults []fault) {
	switch {
	case writer.Kind == "union":
		for _, branch := range writer.Branches {
			if m := c.compare(reader, branch); m != nil {
				faults = append(faults, fault{cause: m})
			}
		}
		return faults
	case reader.Kind == "union":
		return c.unionFaults(reader, writer)
	case reader.Kind != writer.Kind:
		return []fault{{code: codeType}}
	case reader.Item != nil:
		if m := c.compare(reader.Item, writer.Item); m != nil {
			return []fault{{cause: m}}
		}
		return nil
	}
	if c.spend(bytesOf(reader.Name, writer.Name)+bytesOf(reader.aliases...)) && !namesMatch(reader, writer) {
		faults = append(faults, fault{code: codeName})
	}
	if reader.Size != writer.Size {
		faults = append(faults, fault{code: codeSize})
	}
	if reader.Kind == "enum" && c.spend(bytesOf(writer.Symbols...)) && len(missingSymbols(reader, writer)) > 0 {
		faults = append(faults, fault{code: codeSymbols})
	}
	for i := 0; i < len(reader.Fields) && c.err == nil; i++ {
		if f, found := c.fieldFault(&reader.Fields[i], writer); found {
			faults = append(faults, f)
		}
	}
	return faults
}

// namesMatch ignores the namespaces of the names, but not those of the aliases.
func namesMatch(reader, writer *Type) bool {
	return shortName(reader.Name) == shortName(writer.Name) || slices.Contains(reader.aliases, writer.Name)
}

// unionFaults looks for a branch that reads the writer's type. If none does, the first of the same kind and name tells why.
func (c *comparer) unionFaults(union, writer *Type) []fault {
	var closest *mismatch
	scanned := 0 // bytes of names that are not paid for yet
	for _, branch := range union.Branches {
		if scanned += bytesOf(branch.Name) + len(writer.Name) + bytesOf(branch.aliases...); scanned >= bytesPerStep {
			if !c.spend(scanned - bytesPerStep) {
				return nil
			}
			scanned = 0
		}
		if readsPrimitive(branch, writer) {
			return nil
		}
		if branch.Kind != writer.Kind {
			continue
		}
		if !namesMatch(branch, writer) {
			if m, seen := c.results[pair{branch, writer}]; seen && m == nil {
				return nil // a recursive use: the comparison that is under way reports the name
			}
			continue
		}
		m := c.compare(branch, writer)
		if m == nil {
			return nil
		}
		if closest == nil {
			closest = m
		}
	}
	return []fault{{code: codeBranch, cause: closest}}
}

func missingSymbols(reader, writer *Type) (missing []string) {
	if reader.hasDefaultSymbol() {
		return nil
	}
	for _, symbol := range writer.Symbols {
		if _, known := reader.index[symbol]; !known {
			missing = append(missing, symbol)
		}
	}
	return missing
}

func (c *comparer) fieldFault(f *Field, writer *Type) (_ fault, found bool) {
	c.spend(bytesOf(f.Name) + bytesOf(f.aliases...))
	matches := matchingFields(f, writer)
	switch {
	case len(matches) > 1:
		return fault{code: codeAmbiguousAlias, field: f}, true
	case len(matches) == 1:
		m := c.compare(f.Type, matches[0].Type)
		return fault{field: f, cause: m}, m != nil
	case f.Default != nil:
		return fault{}, false
	case f.Type.hasDefaultSymbol(): // an enum's default is no default for the field, but the registry gives this case another code
		return fault{code: codeType, field: f}, true
	}
	return fault{code: codeDefault, field: f}, true
}

// matchingFields returns the writer's field for the name of a reader's field, and for each of its aliases.
func matchingFields(f *Field, writer *Type) (matches []*Field) {
	if i, exists := writer.index[f.Name]; exists {
		matches = append(matches, &writer.Fields[i])
	}
	for _, alias := range f.aliases {
		if i, exists := writer.index[alias]; exists {
			matches = append(matches, &writer.Fields[i])
		}
	}
	return matches
}
