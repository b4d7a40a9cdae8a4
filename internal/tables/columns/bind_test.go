package columns

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/tables/datafile"
	"github.com/quire-log/quire/internal/tables/iceberg"
	"github.com/quire-log/quire/internal/testing/must"
)

// structOf takes fields as NAME:KIND or NAME:KIND:ALIAS. A kind after [] is a list.
func structOf(fields string) *serde.Type {
	var typeOf func(string) *serde.Type
	typeOf = func(kind string) *serde.Type {
		if item, isList := strings.CutPrefix(kind, "[]"); isList {
			return &serde.Type{Kind: serde.KindList, Fields: []serde.TypedField{{Name: "element", Type: typeOf(item)}}}
		}
		return map[string]*serde.Type{
			"int": {Kind: serde.KindInt}, "long": {Kind: serde.KindLong}, "string": {Kind: serde.KindString},
			"9.2": {Kind: serde.KindDecimal, Precision: 9, Scale: 2}, "20.2": {Kind: serde.KindDecimal, Precision: 20, Scale: 2},
			"9.3": {Kind: serde.KindDecimal, Precision: 9, Scale: 3},
			"union": {Kind: serde.KindParts, Fields: []serde.TypedField{
				{Name: "int", Type: &serde.Type{Kind: serde.KindInt}}, {Name: "string", Type: &serde.Type{Kind: serde.KindString}},
			}},
		}[kind]
	}
	t := &serde.Type{Kind: serde.KindStruct}
	for field := range strings.FieldsSeq(fields) {
		parts := strings.Split(field, ":")
		t.Fields = append(t.Fields, serde.TypedField{Name: parts[0], Type: typeOf(parts[1]), Aliases: parts[2:]})
	}
	return t
}

func kindText(c *iceberg.Column) string {
	switch c.Kind {
	case iceberg.List:
		return "[]" + kindText(c.Fields[0])
	case iceberg.Decimal:
		return fmt.Sprint(c.Precision, ".", c.Scale)
	}
	return string(c.Kind)
}

// keeps I1, I2
func TestColumnsFollowTheVersionsOfASchema(t *testing.T) {
	for _, c := range []struct {
		versions []string
		columns  string
		targets  string // the columns of the last version's fields
	}{
		{[]string{"a:int", "a:long b:string", "a:int"}, "a:long b:string", "a"},
		{[]string{"a:[]int", "a:[]long", "a:[]string"}, "a:[]long a_list:[]string", "a_list"},
		{[]string{"a:int", "a:string", "a:int"}, "a:int a_string:string", "a"},
		{[]string{"a:9.2", "a:20.2", "a:9.3"}, "a:20.2 a_decimal:9.3", "a_decimal"},
		{[]string{"a:int", "b:int:a", "b:int"}, "a:int", "a"},
		{[]string{"b:int:a", "a:int"}, "b:int", "b"},
		{[]string{"a:int", "a:int b:int:a"}, "a:int a_int:int", "a_int a"},
		{[]string{"a:int:#1 b:int:#2", "a:int:#2 b:int:#1"}, "a:int b:int", "b a"},
		{[]string{"a:string", "a:union"}, "a:string a_int:int", "a_int a"},
		{[]string{"a:union a_int:int b.c:int b_c:int"}, "a_int_int:int a_string:string a_int:int b_c_int:int b_c:int",
			"a_int_int a_string a_int b_c_int b_c"},
		{[]string{"a_int:int", "a:union a_int:int"}, "a_int:int a_int_int:int a_string:string", "a_int_int a_string a_int"},
		{[]string{"id:int ID:int _offset:int _file:int x.y:int"}, "id:int ID_int:int _offset_int:int _file_int:int x_y:int",
			"id ID_int _offset_int _file_int x_y"},
	} {
		s := Set{Schemas: []iceberg.Schema{FirstSchema()}}
		var plan *Plan
		for _, fields := range c.versions {
			plan = must.Get(s.Plan(&serde.Typed{Type: structOf(fields)}))
		}
		var columns, targets []string
		newest := s.Schemas[len(s.Schemas)-1].Columns
		for _, column := range newest[:len(newest)-len(datafile.FixedColumns())] {
			columns = append(columns, column.Name+":"+kindText(column))
		}
		for _, field := range plan.root.fields {
			for _, part := range append([]*step{field}, field.fields...) {
				if part.column != nil && part.column.Name != "element" {
					targets = append(targets, part.column.Name)
				}
			}
		}
		if strings.Join(columns, " ") != c.columns || strings.Join(targets, " ") != c.targets {
			t.Errorf("%q gives the columns %q, and writes to %q", c.versions, columns, targets)
		}
	}
}

// keeps I4
func TestAValueThatIsTooWideChangesNothing(t *testing.T) {
	s := Set{Schemas: []iceberg.Schema{FirstSchema()}}
	var fields strings.Builder
	for i := range ColumnsMax / 4 {
		fmt.Fprintf(&fields, "f%d:[][][]int ", i)
	}
	if _, err := s.Plan(&serde.Typed{Type: structOf(fields.String())}); err == nil || len(s.Schemas) != 1 || len(s.Sources) > 0 {
		t.Errorf("the error is %v, with %d schemas", err, len(s.Schemas))
	}
}
