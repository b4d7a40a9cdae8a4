package sorting

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// keeps I1
func TestOrderIsThatOfSlices(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := rapid.SliceOfN(rapid.IntRange(0, 999), 0, 200).Draw(t, "s")
		byLastDigit := func(a, b int) int { return a%10 - b%10 }
		if got, want := SortedFunc(slices.Values(s), byLastDigit), slices.SortedFunc(slices.Values(s), byLastDigit); !slices.EqualFunc(got, want, func(a, b int) bool { return byLastDigit(a, b) == 0 }) {
			t.Fatalf("SortedFunc gives %v, want %v", got, want)
		}
		want := slices.SortedStableFunc(slices.Values(s), byLastDigit)
		if SortStableFunc(s, byLastDigit); !slices.Equal(s, want) {
			t.Fatalf("SortStableFunc gives %v, want %v", s, want)
		}
	})
}
