package serde

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/quire-log/quire/internal/config"
)

// A FieldSurvey records which fields of a Filter occurred in the tested records, so that Filter.Hint can explain an empty or
// surprising result. The zero value is ready for use. It can be sent as JSON, and is not safe for concurrent use.
type FieldSurvey struct {
	Records int64           `json:"records"`
	Fields  []SurveyedField `json:"fields"` // one for each condition
}

// A SurveyedField is what is known about the field of one condition.
type SurveyedField struct {
	Found   bool   `json:"found,omitempty"`
	Similar string `json:"similar,omitempty"` // a field with a similar name that a record had
}

const (
	suggestFromRecords = 100  // later records are not searched for similar names
	suggestFromFields  = 1000 // the most members and items that are visited in one record
	surveyDepthMax     = 16   // gjson parses the text of each nested value again
)

// Survey adds the JSON text of a record to s. It does nothing for the nil Filter or a record without JSON.
func (f *Filter) Survey(s *FieldSurvey, text []byte) {
	if f == nil || text == nil {
		return
	}
	s.Records++
	if len(s.Fields) != len(f.conditions) {
		s.Fields = make([]SurveyedField, len(f.conditions))
	}
	for i, c := range f.conditions {
		field := &s.Fields[i]
		if field.Found {
			continue
		}
		root := gjson.ParseBytes(text)
		field.Found = f.has(root, c.path)
		if !field.Found && field.Similar == "" && s.Records <= suggestFromRecords {
			field.Similar = f.similarField(root, c.path)
		}
	}
}

// Add merges a survey that the same Filter made of other records into s.
func (s *FieldSurvey) Add(other FieldSurvey) {
	s.Records += other.Records
	for i, field := range other.Fields {
		if i == len(s.Fields) {
			s.Fields = append(s.Fields, SurveyedField{})
		}
		s.Fields[i] = SurveyedField{s.Fields[i].Found || field.Found, cmp.Or(s.Fields[i].Similar, field.Similar)}
	}
}

// Hint returns a sentence about the first field that no surveyed record had, or "". The sentence can hold text from a record.
func (f *Filter) Hint(s FieldSurvey) string {
	if f == nil || len(s.Fields) != len(f.conditions) {
		return ""
	}
	i := slices.IndexFunc(s.Fields, func(field SurveyedField) bool { return !field.Found })
	if i < 0 {
		return ""
	}
	hint := fmt.Sprintf("None of the %d records has a field ", s.Records)
	if s.Records == 1 {
		hint = "The only record has no field "
	}
	hint += pathText(f.conditions[i].path)
	if similar := s.Fields[i].Similar; similar != "" {
		return hint + "; did you mean " + similar + "?"
	}
	return hint + "."
}

// has reports whether a value has a field, even if that is null.
func (f *Filter) has(root gjson.Result, path []string) bool {
	if len(path) == 0 {
		return true
	}
	// anyAt tests the items of an array, so it would miss a field whose value is an empty array.
	last := len(path) - 1
	inParent := func(parent gjson.Result) bool { return parent.IsObject() && f.member(parent, path[last]).Exists() }
	return f.anyAt(root, path[:last], 0, inParent) || f.anyAt(root, path, 0, gjson.Result.Exists)
}

// similarField returns the field of a value that a path probably means, or "".
func (f *Filter) similarField(root gjson.Result, path []string) string {
	withoutBrackets := strings.NewReplacer("[*]", "", "[]", "", "[", ".", "]", "").Replace(strings.Join(path, "."))
	for _, other := range [][]string{strings.Split(withoutBrackets, "."), path[1:]} { // the user may have written items[0].n or value.n
		if len(other) > 0 && f.has(root, other) {
			return pathText(other)
		}
	}
	wanted := pathText(path)
	var names []config.Option
	for _, name := range fieldPaths(root) {
		if strings.EqualFold(name, wanted) || strings.HasSuffix(name, "."+wanted) {
			return name
		}
		names = append(names, config.Option{Key: name})
	}
	return config.Nearest(names, wanted)
}

// fieldPaths lists the paths of a value's fields in a filter's syntax, within suggestFromFields and surveyDepthMax.
func fieldPaths(root gjson.Result) (paths []string) {
	const pathBytesMax = 200
	visited := 0
	var visit func(v gjson.Result, prefix string, depth int)
	visit = func(v gjson.Result, prefix string, depth int) {
		if v.Type != gjson.JSON || depth == surveyDepthMax {
			return
		}
		v.ForEach(func(name, member gjson.Result) bool {
			visited++
			if v.IsArray() {
				visit(member, prefix, depth+1)
			} else if len(prefix)+len(name.Str) <= pathBytesMax {
				path := prefix + pathText([]string{name.Str})
				paths = append(paths, path)
				visit(member, path+".", depth+1)
			}
			return visited < suggestFromFields
		})
	}
	visit(root, "", 0)
	return paths
}

// pathText formats a path in the syntax of ParseFilter.
func pathText(path []string) string {
	names := slices.Clone(path)
	for i, name := range names {
		if name == "" || name == "$" || strings.ContainsAny(name, " \t\r\n\"'.=!<>~:“”‘’") {
			names[i] = strconv.Quote(name)
		}
	}
	return strings.Join(names, ".")
}
