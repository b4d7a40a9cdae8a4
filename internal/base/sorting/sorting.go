// Package sorting has the sorts of package slices, for code that is not on the path of a record.
//
// The compiler copies the whole of slices.SortFunc for each element type, at about 25 kB of binary each. These share one copy,
// and are slower for it.
//
//	I1  each function gives the order that its counterpart in package slices gives
package sorting

import (
	"iter"
	"slices"
	"sort"
)

// SortFunc is slices.SortFunc.
func SortFunc[S ~[]E, E any](s S, cmp func(a, b E) int) {
	sort.Slice(s, func(i, j int) bool { return cmp(s[i], s[j]) < 0 })
}

// SortStableFunc is slices.SortStableFunc.
func SortStableFunc[S ~[]E, E any](s S, cmp func(a, b E) int) {
	sort.SliceStable(s, func(i, j int) bool { return cmp(s[i], s[j]) < 0 })
}

// SortedFunc is slices.SortedFunc.
func SortedFunc[E any](seq iter.Seq[E], cmp func(a, b E) int) []E {
	s := slices.Collect(seq)
	SortFunc(s, cmp)
	return s
}
