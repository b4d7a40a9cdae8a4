package patterns

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"unicode"
	"unicode/utf8"
)

// A runeSet is a list of ranges in ascending order, with gaps between them. It is immutable.
type runeSet []runeRange

// A runeRange includes both of its ends.
type runeRange struct{ first, last rune }

// spans returns the set of the ranges whose ends a text lists, such as "azAZ".
func spans(ends string) runeSet {
	var all runeSet
	for pair := range slices.Chunk([]rune(ends), 2) {
		all = append(all, runeRange{pair[0], pair[1]})
	}
	return union(all)
}

func only(r rune) runeSet { return runeSet{{r, r}} }

func inTables(tables ...*unicode.RangeTable) runeSet {
	var all runeSet
	add := func(first, last, stride rune) {
		if stride == 1 {
			all = append(all, runeRange{first, last})
			return
		}
		for r := first; r <= last; r += stride {
			all = append(all, runeRange{r, r})
		}
	}
	for _, table := range tables {
		for _, r := range table.R16 {
			add(rune(r.Lo), rune(r.Hi), rune(r.Stride))
		}
		for _, r := range table.R32 {
			add(rune(r.Lo), rune(r.Hi), rune(r.Stride))
		}
	}
	return union(all)
}

// union also takes ranges that overlap or are out of order.
func union(sets ...runeSet) (merged runeSet) {
	all := slices.Concat(sets...)
	slices.SortFunc(all, func(a, b runeRange) int { return cmp.Compare(a.first, b.first) })
	for _, r := range all {
		if n := len(merged); n > 0 && r.first <= merged[n-1].last+1 {
			merged[n-1].last = max(merged[n-1].last, r.last)
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}

func (s runeSet) negated() (rest runeSet) {
	next := rune(0)
	for _, r := range s {
		if r.first > next {
			rest = append(rest, runeRange{next, r.first - 1})
		}
		next = r.last + 1
	}
	if next <= unicode.MaxRune {
		rest = append(rest, runeRange{next, unicode.MaxRune})
	}
	return rest
}

func (s runeSet) without(other runeSet) runeSet { return union(s.negated(), other).negated() }

func (s runeSet) within(other runeSet) runeSet { return s.without(other.negated()) }

// casedRunes lists the characters that have another case.
var casedRunes = sync.OnceValue(func() (all []rune) {
	for r := range rune(unicode.CaseRanges[len(unicode.CaseRanges)-1].Hi + 1) {
		if unicode.SimpleFold(r) != r {
			all = append(all, r)
		}
	}
	return all
})

// folded adds the other cases of the characters up to highest.
func (s runeSet) folded(highest rune) runeSet {
	var others runeSet
	for _, r := range s {
		start, _ := slices.BinarySearch(casedRunes(), r.first)
		for _, c := range casedRunes()[start:] {
			if c > min(r.last, highest) {
				break
			}
			for other := unicode.SimpleFold(c); other != c; other = unicode.SimpleFold(other) {
				if other <= highest && (other < r.first || other > r.last) {
					others = append(others, runeRange{other, other})
				}
			}
		}
	}
	return union(s, others)
}

// appendTo writes the set in a syntax that both engines read.
func (s runeSet) appendTo(dst []byte) []byte {
	if len(s) == 0 {
		return append(dst, `[^\x{0}-\x{10FFFF}]`...)
	}
	dst = append(dst, '[')
	for _, r := range s {
		if dst = appendRune(dst, r.first); r.last > r.first {
			dst = appendRune(append(dst, '-'), r.last)
		}
	}
	return append(dst, ']')
}

func appendRune(dst []byte, r rune) []byte {
	if isAlphanumeric(r) || (r >= utf8.RuneSelf && r != utf8.RuneError && utf8.ValidRune(r)) {
		return utf8.AppendRune(dst, r)
	}
	return fmt.Appendf(dst, `\x{%X}`, r)
}

func isAlphanumeric(r rune) bool {
	return ('0' <= r && r <= '9') || ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
}
