package table

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/quire-log/quire/internal/base/csvfile"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A member is a part of the record's value: a column, or an object of further members.
type member struct {
	name    string
	label   []byte // the name as JSON, with its colon
	typ     serde.Column
	column  *column
	members []*member
}

var textType = serde.Column{Text: true}

var errNoField = errors.New("the schema has no such field")

// pathDepthMax bounds the objects that the name of a column leads through.
const pathDepthMax = 32

// findField returns the fields that lead to the one that a column names. a.b is the field b of a, unless a field has that very name.
func findField(in serde.Column, name string) ([]member, error) {
	if in.Fields == nil || strings.Count(name, ".") > pathDepthMax {
		return nil, errNoField
	}
	fields, err := in.Fields()
	if err != nil {
		return nil, err
	}
	if found, ok := matchField(fields, name); ok {
		return []member{found}, nil
	}
	outerName, rest, isPath := strings.Cut(name, ".")
	outer, ok := matchField(fields, outerName)
	if !isPath || !ok {
		return nil, errNoField
	}
	inner, err := findField(outer.typ, rest)
	return append([]member{outer}, inner...), err
}

// matchField returns the field with a name, or else the only one whose name differs just in case and in the marks between its words.
func matchField(fields map[string]serde.Column, name string) (found member, ok bool) {
	if typ, ok := fields[name]; ok {
		return member{name: cmp.Or(typ.Name, name), typ: typ}, true
	}
	wanted := foldName(name)
	for other, typ := range fields {
		if foldName(other) != wanted {
			continue
		}
		if other = cmp.Or(typ.Name, other); ok && other != found.name {
			return member{}, false
		}
		found, ok = member{name: other, typ: typ}, true
	}
	return found, ok
}

func foldName(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == '-' || unicode.IsSpace(r) {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

// namesFields reports whether each name in a row is that of a field of the value's schema.
func (t *Table) namesFields(row csvfile.Row) bool {
	return t.options.Value != nil && !slices.ContainsFunc(namesIn(row), func(name string) bool {
		if name == "" || isRecordColumn(name) {
			return false
		}
		_, err := findField(*t.options.Value, name)
		return err != nil
	})
}

// bindColumns gives each named column its place in the record.
func (t *Table) bindColumns() error {
	keyIndex, err := t.findColumn(t.options.KeyField, "--key-field")
	if err != nil {
		return err
	}
	seen := map[string]bool{}
	for i, name := range t.names {
		switch {
		case name == "":
		case seen[name]:
			return fmt.Errorf("two columns have the name %q: rename one, as with %s", name, columnsAdvice(t.names, t.dataLine))
		case name == keyColumn && t.options.KeyField == "" && !t.options.HasOtherKey:
			return fmt.Errorf("the column %s has the keys of an export: give --key-field %s, and --key-subject if they have a schema",
				name, name)
		case isRecordColumn(name):
			t.exported = append(t.exported, i)
			if i != keyIndex {
				t.Notes = append(t.Notes, fmt.Sprintf("The column %s is no field of the value, so it is left out.", name))
			}
		default:
			if err := t.bindValue(i, i == keyIndex); err != nil {
				return err
			}
		}
		seen[name] = true
	}
	if keyIndex >= 0 {
		if err := t.bindKey(keyIndex); err != nil {
			return err
		}
	}
	return t.bindDateFormats()
}

// findColumn returns the index of the column that a flag names, or -1 if the name is empty.
func (t *Table) findColumn(name, flag string) (int, error) {
	if name == "" {
		return -1, nil
	}
	columns := map[string]serde.Column{}
	for _, other := range t.names {
		columns[other] = textType
	}
	found, ok := matchField(columns, name)
	if !ok {
		return 0, fmt.Errorf("%s: the table has no column %q; it has %s", flag, name, units.Some(t.names))
	}
	return slices.Index(t.names, found.name), nil
}

func (t *Table) bindValue(index int, isKey bool) error {
	name := t.names[index]
	path := []member{{name: name, typ: textType}}
	if schema := t.options.Value; schema != nil {
		found, err := findField(*schema, name)
		switch {
		case err == nil:
			path = found
		case !errors.Is(err, errNoField):
			return err
		case schema.Open:
		case isKey: // the column is only the key
			return nil
		default:
			return t.unknownColumn(index)
		}
	}
	parent, names := &t.value, []string{}
	for depth, step := range path {
		names = append(names, step.name)
		i := slices.IndexFunc(parent.members, func(m *member) bool { return m.name == step.name })
		if i < 0 {
			step.label = append(orderedjson.AppendString(nil, step.name), ':')
			i, parent.members = len(parent.members), append(parent.members, &step)
		} else if parent.members[i].column != nil || depth == len(path)-1 {
			return fmt.Errorf("the column %q and an earlier one both set the field %s: leave one out with --csv-columns",
				name, strings.Join(names, "."))
		}
		parent = parent.members[i]
	}
	parent.column = t.addColumn(index, strings.Join(names, "."), parent.typ)
	return nil
}

func (t *Table) unknownColumn(index int) error {
	if t.options.Value.Fields == nil {
		return errors.New("the schema is not that of one record, message or object, so it has no fields for the columns")
	}
	fields, err := t.options.Value.Fields()
	if err != nil {
		return err
	}
	others := slices.Clone(t.names)
	others[index] = ""
	return fmt.Errorf("the schema has no field for the column %q; it has %s: give %s to leave the column out, or add its field there",
		t.names[index], units.Some(slices.Sorted(maps.Keys(fields))), columnsAdvice(others, t.dataLine))
}

func (t *Table) addColumn(index int, field string, typ serde.Column) *column {
	c := &column{index: index, name: t.names[index], field: field, typ: typ, zone: t.options.Zone}
	c.mark.value = t.options.DecimalMark
	t.columns = append(t.columns, c)
	return c
}

func (t *Table) bindKey(index int) (err error) {
	key := member{typ: textType}
	if t.options.Key != nil {
		if key, err = keyField(*t.options.Key, t.names[index]); err != nil {
			return err
		}
	}
	t.key, t.keyName = t.addColumn(index, "(key)", key.typ), key.name
	return nil
}

// keyField returns the field of the key's schema that has a name. If there is none, it returns the schema itself, without a name.
func keyField(schema serde.Column, name string) (member, error) {
	path, err := findField(schema, name)
	switch {
	case err == nil && len(path) == 1:
		return path[0], nil
	case err == nil || errors.Is(err, errNoField):
		return member{typ: schema}, nil
	}
	return member{}, err
}

func (t *Table) bindDateFormats() error {
	for _, name := range slices.Sorted(maps.Keys(t.options.DateFormats)) { // that for all columns comes first
		index, err := t.findColumn(name, "--date-format")
		if err != nil {
			return err
		}
		for _, c := range t.columns {
			if index < 0 || c.index == index {
				c.format.value = t.options.DateFormats[name]
			}
		}
	}
	return nil
}
