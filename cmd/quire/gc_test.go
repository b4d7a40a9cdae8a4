package main

import "testing"

func TestHeadroomShrinksWithTheHeap(t *testing.T) {
	for liveMiB, want := range map[uint64]int{0: 100, 64: 100, 128: 50, 1024: 40} {
		if got := gcPercent(liveMiB << 20); got != want {
			t.Errorf("%d MiB: %d%%, want %d%%", liveMiB, got, want)
		}
	}
}
