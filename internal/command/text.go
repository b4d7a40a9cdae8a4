package command

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/base/units"
)

func Pad(out *strings.Builder, text string, width int) {
	out.WriteString(text)
	for range width - utf8.RuneCountInString(text) {
		out.WriteByte(' ')
	}
}

// SplitList are the parts of a list with commas, without blanks and empty ones.
func SplitList(text string) []string {
	var items []string
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return slices.Clip(items)
}

// TrimFileName is an error about a file without the file's name, which stands before it.
func TrimFileName(err error, name string) string { return strings.TrimPrefix(err.Error(), name+": ") }

// JoinIDs and Count are those of package units.
func JoinIDs(ids []int32, separator string) string { return units.JoinIDs(ids, separator) }

func Count(n int64, thing string) string { return units.Count(n, thing) }
