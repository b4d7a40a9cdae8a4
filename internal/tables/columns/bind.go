package columns

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/tables/datafile"
	"github.com/quire-log/quire/internal/tables/iceberg"
)

// ColumnsMax bounds the columns of a table, with the nested ones. keeps I4
const ColumnsMax = 10_000

// partSeparator joins the names of a field and its part in a source. In the name of a column it becomes an underscore.
const partSeparator = "|"

// valueName names a value that has no fields.
const valueName = "value"

// reservedNames are those of the columns that Iceberg's readers add.
var reservedNames = []string{
	"_file", "_pos", "_deleted", "_spec_id", "_partition", "_row_id", "_last_updated_sequence_number",
	"_change_type", "_change_ordinal", "_commit_snapshot_id",
}

var kinds = [...]iceberg.Kind{
	serde.KindBoolean: iceberg.Boolean, serde.KindInt: iceberg.Int, serde.KindLong: iceberg.Long,
	serde.KindFloat: iceberg.Float, serde.KindDouble: iceberg.Double, serde.KindDecimal: iceberg.Decimal,
	serde.KindDate: iceberg.Date, serde.KindTime: iceberg.Time,
	serde.KindLocalTimestamp: iceberg.Timestamp, serde.KindTimestamp: iceberg.TimestampTZ,
	serde.KindString: iceberg.String, serde.KindBinary: iceberg.Binary,
	serde.KindStruct: iceberg.Struct, serde.KindParts: iceberg.Struct, serde.KindList: iceberg.List, serde.KindMap: iceberg.Map,
}

// wider has the kind to which Iceberg can widen another.
var wider = map[iceberg.Kind]iceberg.Kind{iceberg.Int: iceberg.Long, iceberg.Float: iceberg.Double}

// A Set is the columns of a table.
type Set struct {
	Schemas []iceberg.Schema
	Sources map[int][]string // by the id of a column; the first is the name of the field for which it was made
	// Dropped, unless it is nil, leaves out the columns of the fields that it has emptied.
	Dropped *serde.Redaction

	layout *datafile.Layout
	plans  map[planKey]*Plan
}

type planKey struct {
	typ     *serde.Type
	hasRare bool
}

// FirstSchema is that of a table without rows.
func FirstSchema() iceberg.Schema {
	return iceberg.Schema{Type: iceberg.Struct, Columns: datafile.FixedColumns()}
}

// Layout returns that of the newest schema.
func (s *Set) Layout() *datafile.Layout {
	if s.layout == nil {
		s.layout = datafile.NewLayout(s.Schemas[len(s.Schemas)-1])
	}
	return s.layout
}

// HasBinaryValue reports whether the first value without fields was bytes.
func (s *Set) HasBinaryValue() bool {
	return slices.ContainsFunc(s.Schemas[len(s.Schemas)-1].Columns, func(c *iceberg.Column) bool {
		return c.Name == valueName && c.Kind == iceberg.Binary
	})
}

// Plan returns how to write a value. It may add a schema, and earlier plans are then out of date. If it fails, nothing has changed.
func (s *Set) Plan(v *serde.Typed) (*Plan, error) {
	key := planKey{v.Type, v.HasRare}
	plan := s.plans[key]
	if plan == nil {
		var err error
		if plan, err = s.bind(key); err != nil {
			return nil, err
		}
		const plansMax = 1000
		if s.plans == nil || len(s.plans) == plansMax {
			s.plans = map[planKey]*Plan{}
		}
		s.plans[key] = plan
	}
	if v.Items*plan.itemLeavesMax > rowValuesMax {
		return nil, fmt.Errorf("its %d items of lists and maps are too many for one row", v.Items)
	}
	return plan, nil
}

func (s *Set) bind(key planKey) (*Plan, error) {
	newest := s.Schemas[len(s.Schemas)-1]
	all := iceberg.Clone(newest.Columns)
	own := len(all) - len(datafile.FixedColumns()) // they come first, where a query shows them
	b := binder{sources: map[int][]string{}, lastID: iceberg.LastID(all), hasRare: key.hasRare, dropped: s.Dropped}
	maps.Copy(b.sources, s.Sources)
	b.row = &iceberg.Column{Kind: iceberg.Struct, Fields: slices.Clip(all[:own])}
	root := &step{source: key.typ}
	if key.typ.Kind == serde.KindStruct {
		root.fields = b.bindFields(b.row, key.typ.Fields, nil)
	} else {
		root = b.bindFields(b.row, []serde.TypedField{{Name: valueName, Type: key.typ}}, nil)[0]
	}
	if b.lastID > ColumnsMax {
		return nil, fmt.Errorf("its fields would give the table more than %d columns", ColumnsMax)
	}
	s.Sources = b.sources
	if b.changed {
		next := iceberg.Schema{ID: newest.ID + 1, Type: iceberg.Struct, Columns: slices.Concat(b.row.Fields, all[own:])}
		s.Schemas, s.layout, s.plans = append(slices.Clip(s.Schemas), next), nil, nil
	}
	return newPlan(root, s.Layout()), nil
}

// A binder changes a copy of the newest schema until one type fits.
type binder struct {
	row     *iceberg.Column
	sources map[int][]string
	lastID  int
	changed bool
	hasRare bool
	dropped *serde.Redaction
}

// A claim is a field, or one of its parts, that needs a column in a struct.
type claim struct {
	*step
	name    string // of a part, it has partSeparator
	aliases []string
	// wholeName is that of a union's field, whose column a branch can go on with.
	wholeName string
	path      []string
}

// bindFields returns the step of each field of a struct.
func (b *binder) bindFields(parent *iceberg.Column, fields []serde.TypedField, path []string) (steps []*step) {
	isDropped := func(f serde.TypedField) bool { return b.dropped.Drops(append(slices.Clip(path), f.Name)) }
	keepsOne := parent == b.row || slices.ContainsFunc(fields, func(f serde.TypedField) bool { return !f.Rare && !isDropped(f) })
	var claims []claim
	for _, f := range fields {
		st := skipping(f.Type)
		steps = append(steps, st)
		if (b.hasRare || !f.Rare) && !(keepsOne && isDropped(f)) { // Parquet has no empty struct
			claims = b.appendClaims(claims, claim{step: st, name: f.Name, aliases: f.Aliases, path: append(slices.Clip(path), f.Name)})
		}
	}
	b.match(parent, claims)
	fieldNames := map[string]bool{}
	for _, c := range claims {
		fieldNames[strings.ToLower(c.name)] = true
	}
	for _, c := range claims {
		if c.column == nil {
			c.column = b.newColumn(b.freeName(parent, c, fieldNames), c.source)
			parent.Fields = append(parent.Fields, c.column)
		}
		for _, source := range append([]string{c.name}, c.aliases...) {
			if known := b.sources[c.column.ID]; !slices.Contains(known, source) {
				b.sources[c.column.ID] = append(slices.Clip(known), source)
			}
		}
		b.bindColumn(c.step, c.path)
	}
	return steps
}

// skipping returns a step without columns.
func skipping(t *serde.Type) *step {
	st := &step{source: t}
	for _, f := range t.Fields {
		st.fields = append(st.fields, skipping(f.Type))
	}
	return st
}

func (b *binder) appendClaims(claims []claim, whole claim) []claim {
	if whole.source.Kind != serde.KindParts {
		return append(claims, whole)
	}
	for i, part := range whole.source.Fields {
		c := whole
		c.step = whole.fields[i]
		if part.Name != "" {
			c.name, c.aliases, c.wholeName = whole.name+partSeparator+part.Name, nil, ""
			for _, alias := range whole.aliases {
				c.aliases = append(c.aliases, alias+partSeparator+part.Name)
			}
			if !part.Rare && part.Type.Kind != serde.KindStruct {
				c.wholeName = whole.name
			}
		}
		if b.hasRare || !part.Rare {
			claims = b.appendClaims(claims, c)
		}
	}
	return claims
}

// match gives claims the columns that exist. An alias counts most, because another field may have taken over the old name. keeps I2
func (b *binder) match(parent *iceberg.Column, claims []claim) {
	taken := map[int]bool{}
	for _, matches := range []func(c claim, sources []string) bool{
		func(c claim, sources []string) bool {
			return slices.ContainsFunc(c.aliases, func(alias string) bool { return slices.Contains(sources, alias) })
		},
		func(c claim, sources []string) bool { return slices.Index(sources, c.name) == 0 },
		func(c claim, sources []string) bool { return slices.Contains(sources, c.name) },
		func(c claim, sources []string) bool {
			return c.wholeName != "" && slices.Contains(sources, c.wholeName)
		},
	} {
		for _, c := range claims {
			for _, column := range parent.Fields {
				if c.column == nil && !taken[column.ID] && matches(c, b.sources[column.ID]) && canHold(column, c.source) {
					c.column, taken[column.ID] = column, true
				}
			}
		}
	}
}

// canHold reports whether a column has a type for all values of another, or can be widened to one.
func canHold(c *iceberg.Column, t *serde.Type) bool {
	kind := kinds[t.Kind]
	switch {
	case c.Kind != kind:
		return wider[kind] == c.Kind || wider[c.Kind] == kind
	case kind == iceberg.Map:
		return c.Fields[0].Kind == kinds[t.Fields[0].Type.Kind] && canHold(c.Fields[1], t.Fields[1].Type)
	case kind == iceberg.List:
		return canHold(c.Fields[0], t.Fields[0].Type)
	}
	return c.Scale == t.Scale
}

// freeName makes up no name that another field has as its own. Readers take a dot for a step into a struct. keeps I2
func (b *binder) freeName(parent *iceberg.Column, c claim, fieldNames map[string]bool) string {
	used := map[string]bool{"": true}
	siblings := parent.Fields
	if parent == b.row {
		siblings = slices.Concat(siblings, datafile.FixedColumns())
		for _, name := range reservedNames {
			used[name] = true
		}
	}
	for _, sibling := range siblings {
		used[strings.ToLower(sibling.Name)] = true
	}
	base := strings.NewReplacer(".", "_", partSeparator, "_").Replace(c.name)
	name := base
	for n := 1; used[strings.ToLower(name)] || (name != c.name && fieldNames[strings.ToLower(name)]); n++ {
		name = base + "_" + string(kinds[c.source.Kind])
		if n > 1 {
			name += fmt.Sprint("_", n)
		}
	}
	return name
}

func (b *binder) newColumn(name string, t *serde.Type) *iceberg.Column {
	b.lastID++
	b.changed = true
	c := &iceberg.Column{ID: b.lastID, Name: name, Kind: kinds[t.Kind], Precision: t.Precision, Scale: t.Scale}
	if c.Kind == iceberg.List || c.Kind == iceberg.Map {
		for _, f := range t.Fields {
			c.Fields = append(c.Fields, b.newColumn(f.Name, f.Type))
		}
		c.Fields[0].Required = c.Kind == iceberg.Map
	}
	return c
}

// bindColumn widens the column of a step, and binds what is inside it. keeps I1
func (b *binder) bindColumn(st *step, path []string) {
	c, t := st.column, st.source
	switch {
	case t.Kind == serde.KindParts: // of an item, which has no neighbours
		st.fields = b.bindFields(c, []serde.TypedField{{Name: valueName, Type: t}}, path)[0].fields
	case t.Kind == serde.KindStruct:
		st.fields = b.bindFields(c, t.Fields, path)
	case t.Kind == serde.KindList || t.Kind == serde.KindMap:
		if t.Kind == serde.KindMap {
			path = append(slices.Clip(path), "") // stands for the key
		}
		for i, part := range st.fields {
			part.column = c.Fields[i]
			b.bindColumn(part, path)
		}
	case wider[c.Kind] == kinds[t.Kind] || t.Precision > c.Precision:
		c.Kind, c.Precision = kinds[t.Kind], t.Precision
		b.changed = true
	}
}
