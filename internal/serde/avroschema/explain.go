package avroschema

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/serde/schema"
)

// An explainer puts mismatches into words. keeps I5
type explainer struct {
	backward       bool
	reader, writer string // what the sentences call the two schemas
	budget         *schema.Budget
	visited        map[visit]bool // keeps I8
	found          []schema.Incompatibility
}

type visit struct {
	*mismatch
	code string // if not empty, the code of all that is found below: inside a union, the registry reports only a missing branch
}

func explain(m *mismatch, d schema.Direction, b *schema.Budget) ([]schema.Incompatibility, error) {
	e := explainer{backward: d == schema.Backward, reader: "the new schema", writer: "the earlier schema"}
	e.budget, e.visited = b, map[visit]bool{}
	if !e.backward {
		e.reader, e.writer = e.writer, e.reader
	}
	if err := e.walk(visit{mismatch: m}, ""); err != nil {
		return nil, err
	}
	return e.found, nil
}

// walk explains a mismatch at a path, such as "Order.lines[].price". The values of a map are "{}".
func (e *explainer) walk(v visit, path string) error {
	if v.reader.IsNamed() && v.writer.IsNamed() {
		if e.visited[v] {
			return nil
		}
		e.visited[v] = true
		path = cmp.Or(path, shortName(v.reader.Name))
	}
	for _, f := range v.faults {
		at := path
		switch {
		case f.field != nil:
			at += "." + f.field.Name
		case v.reader.Kind == "array" && v.writer.Kind == "array":
			at = cmp.Or(at, "array") + "[]"
		case v.reader.Kind == "map" && v.writer.Kind == "map":
			at = cmp.Or(at, "map") + "{}"
		}
		// Text is dear, because the caller keeps it.
		if err := e.budget.Spend(1 + len(at)/16); err != nil {
			return err
		}
		code := cmp.Or(v.code, f.code)
		if f.cause != nil {
			if err := e.walk(visit{f.cause, code}, at); err != nil {
				return err
			}
			continue
		}
		at = cmp.Or(at, "the top-level value")
		problem, remedy := e.words(v.pair, f, at)
		if err := e.budget.Spend(len(problem+remedy) / 16); err != nil {
			return err
		}
		e.found = append(e.found, schema.Incompatibility{Code: code, Path: at, Problem: problem, Remedy: remedy})
	}
	return nil
}

func (e *explainer) words(p pair, f fault, at string) (problem, remedy string) {
	if f.field != nil {
		return e.fieldWords(p.writer, f, at)
	}
	reads, writes := describe(p.reader), describe(p.writer)
	switch f.code {
	case codeName:
		problem = fmt.Sprintf("the type of %s is named %s in %s and %s in %s", at, writes, e.writer, reads, e.reader)
		// An alias without a namespace is in that of its type.
		if aliasHelps := strings.Contains(p.writer.Name, ".") || !strings.Contains(p.reader.Name, "."); aliasHelps {
			writes += `, or add it to the type's "aliases"`
		}
		return problem, "keep the name " + e.either(writes, reads)
	case codeSize:
		problem = fmt.Sprintf("%s has %d bytes in %s and %d in %s", at, p.writer.Size, e.writer, p.reader.Size, e.reader)
		return problem, "keep the size " + e.either(fmt.Sprint(p.writer.Size), fmt.Sprint(p.reader.Size))
	case codeSymbols:
		symbols := list(missingSymbols(p.reader, p.writer), func(symbol string) string { return symbol })
		problem = fmt.Sprintf("%s can write %s in %s, which the enum of %s lacks", e.writer, symbols, at, e.reader)
		return problem, e.either(
			fmt.Sprintf(`keep %s, or give the enum a "default" symbol`, symbols),
			fmt.Sprintf(`leave out %s; only an enum that already has a "default" symbol can grow`, symbols))
	case codeBranch:
		problem = fmt.Sprintf("%s can write %s as %s, which the union %s of %s lacks", e.writer, at, writes, reads, e.reader)
		return problem, e.either("add "+writes+" to the union", "use only the types of "+reads)
	}
	problem = fmt.Sprintf("%s can write %s as %s, which %s cannot read as %s", e.writer, at, writes, e.reader, reads)
	return problem, "keep the type " + e.either(writes+", alone or in a union", reads)
}

func (e *explainer) fieldWords(writer *Type, f fault, at string) (problem, remedy string) {
	if f.code != codeAmbiguousAlias {
		if e.backward {
			problem = fmt.Sprintf("the field %s has no default in the new schema, and the earlier schema does not write it", at)
			return problem, `give the field a default, or add its earlier name to its "aliases" if it was renamed`
		}
		return fmt.Sprintf("the new schema does not write the field %s, which has no default in the earlier schema", at), "keep the field"
	}
	matches := matchingFields(f.field, writer)
	first, second := matches[0].Name, matches[1].Name
	if first == second {
		problem = fmt.Sprintf("the field %s has its own name as an alias in %s", at, e.reader)
		return problem, e.either("remove that alias", "remove the field, if it has a default in the earlier schema")
	}
	problem = fmt.Sprintf("by its aliases, the field %s of %s matches both %s and %s of %s", at, e.reader, first, second, e.writer)
	return problem, e.either("remove the alias "+second, "keep only one of these fields")
}

// either chooses the words for the direction.
func (e *explainer) either(backward, forward string) string {
	if e.backward {
		return backward
	}
	return forward
}

// describe names a type in a few words.
func describe(t *Type) string {
	brief := func(t *Type) string { return fmt.Sprintf("%.200s", t.Name) }
	switch {
	case t.Kind == "union":
		return "[" + list(t.Branches, brief) + "]"
	case t.Item != nil:
		return t.Kind + " of " + brief(t.Item)
	}
	return brief(t)
}

func list[T any](items []T, name func(T) string) string {
	const shownMax = 8
	var names []string
	for _, item := range items[:min(len(items), shownMax)] {
		names = append(names, name(item))
	}
	if len(items) > shownMax {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(items)-shownMax)
	}
	return strings.Join(names, ", ")
}
