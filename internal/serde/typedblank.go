package serde

import (
	"slices"
	"strconv"
)

// Blank makes null of each field that the redaction has dropped from a value, where its schema has needed a zero instead.
func (x *Redaction) Blank(v *Typed) {
	var paths [][]string
	for _, e := range x.edits {
		if e.drops {
			paths = append(paths, e.path)
		}
	}
	b := blanker{x.renames, v.Cells, v.Cells[:0]}
	b.walk(v.Type, paths)
	v.Cells = b.out
}

// A blanker copies cells to the same memory. It never writes more than it has read.
type blanker struct {
	renames *renames
	in, out []Cell
}

// walk takes the rest of each path that leads to the value.
func (b *blanker) walk(t *Type, paths [][]string) {
	cell, start := b.in[0], len(b.out)
	b.in, b.out = b.in[1:], append(b.out, cell)
	if cell.Null {
		return
	}
	isDropped := slices.ContainsFunc(paths, func(rest []string) bool { return len(rest) == 0 })
	if isDropped {
		paths = nil
	}
	switch t.Kind {
	case KindStruct:
		for _, f := range t.Fields {
			isStep := func(name string) bool { return f.Name == name || (f.isCalled != nil && f.isCalled(b.renames, name)) }
			b.walk(f.Type, pathsAfter(paths, isStep))
		}
	case KindParts:
		for _, f := range t.Fields {
			b.walk(f.Type, paths)
		}
	case KindList:
		for range cell.Number {
			b.walk(t.Fields[0].Type, paths)
		}
	case KindMap:
		for range cell.Number {
			key := keyText(t.Fields[0].Type, b.in[0])
			b.walk(t.Fields[0].Type, nil)
			b.walk(t.Fields[1].Type, pathsAfter(paths, func(name string) bool { return name == key }))
		}
	}
	if isDropped {
		b.out = append(b.out[:start], Cell{Null: true})
	}
}

func keyText(t *Type, key Cell) string {
	if t.Kind == KindString {
		return string(key.Bytes)
	}
	return strconv.FormatInt(key.Number, 10)
}

func pathsAfter(paths [][]string, isStep func(name string) bool) (rests [][]string) {
	for _, path := range paths {
		if isStep(path[0]) {
			rests = append(rests, path[1:])
		}
	}
	return rests
}
