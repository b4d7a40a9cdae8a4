package command

import (
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/base/units"
)

// Pad writes text, and spaces up to a width.
func Pad(out *strings.Builder, text string, width int) {
	out.WriteString(text)
	for range width - utf8.RuneCountInString(text) {
		out.WriteByte(' ')
	}
}

// SplitList splits text at commas. It trims the items, and drops empty ones.
func SplitList(text string) []string {
	var items []string
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return slices.Clip(items)
}

// TrimFileName returns the text of an error without the file name at its start.
func TrimFileName(err error, name string) string { return strings.TrimPrefix(err.Error(), name+": ") }

// JoinIDs and Count are those of package units.
func JoinIDs(ids []int32, separator string) string { return units.JoinIDs(ids, separator) }

func Count(n int64, thing string) string { return units.Count(n, thing) }

// ByteRate formats bytes per second, such as 1.5 MiB/s.
func ByteRate(rate float64) string { return units.FormatSize(int64(math.Round(rate))) + "/s" }
