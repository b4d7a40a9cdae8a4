package command

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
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

func JoinIDs(ids []int32, separator string) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = fmt.Sprint(id)
	}
	return strings.Join(texts, separator)
}

// Count is a number of things: 1 batch, 2 batches.
func Count(n int64, thing string) string {
	switch {
	case n == 1:
	case strings.HasSuffix(thing, "ch"):
		thing += "es"
	default:
		thing += "s"
	}
	return fmt.Sprintf("%d %s", n, thing)
}

// TrimFileName is an error about a file without the file's name, which stands before it.
func TrimFileName(err error, name string) string { return strings.TrimPrefix(err.Error(), name+": ") }
