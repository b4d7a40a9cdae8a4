package mirror

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/units"
)

func ValuesOf(m map[string]string) []string { return slices.Collect(maps.Values(m)) }

// NamingAll is naming for a list that the operator must work through.
func NamingAll(format string, names []string) []string {
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf(format, strings.Join(Sorted(names), ", "))}
}

// Sorted returns the names of some lists in order, each once.
func Sorted(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

// Without returns the names that are not among the others.
func Without(names, others []string) []string {
	others = Sorted(others)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, found := slices.BinarySearch(others, name)
		return found
	})
}

// Naming returns a sentence with some of the names in place of its %s, unless there are none.
func Naming(format string, names []string) []string {
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf(format, units.Some(Sorted(names)))}
}
