package command

import (
	"slices"
	"strings"
)

// SplitPatterns splits the values of flags at their commas, unless they have a repetition such as {1,3}.
func SplitPatterns(flags map[string]*[]string) error {
	for name, values := range flags {
		var all []string
		for _, value := range *values {
			parts := SplitList(value)
			if strings.Contains(value, "{") {
				parts = []string{value}
			}
			if len(parts) == 0 || slices.Contains(parts, "") { // a script's empty variable must not widen the command
				return Usagef("--%s is empty", name)
			}
			all = append(all, parts...)
		}
		*values = all
	}
	return nil
}
