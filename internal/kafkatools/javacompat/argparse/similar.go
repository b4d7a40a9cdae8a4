package argparse

import (
	"slices"
	"strings"
)

// similar returns the candidates that are closest to a word, if any is close enough. bodies[i] is the text to compare for
// candidates[i]. A text that begins with the word has distance 0.
func similar(word string, bodies, candidates []string) []string {
	best, found := distanceLimit, []string(nil)
	for i, body := range bodies {
		d := 0
		if !strings.HasPrefix(body, word) {
			d = editDistance(word, body)
		}
		switch {
		case d < best:
			best, found = d, []string{candidates[i]}
		case d == best && best < distanceLimit:
			found = append(found, candidates[i])
		}
	}
	slices.Sort(found)
	return found
}

const distanceLimit = 7 // words at this distance or more are not similar

// editDistance measures how far a word is from what was typed. A missing letter costs 1, a wrong letter 2 and an extra
// letter 4. Swapping two neighbouring letters is free.
func editDistance(typed, word string) int {
	const swapped, leftOut, other, tooMany = 0, 1, 2, 4
	a, b := []rune(typed), []rune(word)
	before, last := make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := range a {
		row := make([]int, len(b)+1)
		row[0] = i + 1
		for j := range b {
			d := last[j]
			if a[i] != b[j] {
				d += other
				if i > 0 && j > 0 && a[i-1] == b[j] && a[i] == b[j-1] {
					d = min(d, before[j-1]+swapped)
				}
			}
			row[j+1] = min(d, last[j+1]+tooMany, row[j]+leftOut)
		}
		before, last = last, row
	}
	return last[len(b)]
}
