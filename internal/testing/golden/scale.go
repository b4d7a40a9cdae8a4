package golden

import (
	"os"
	"testing"
)

// Scale returns the size of a test: long under make test-long and make test-seeds, which set QUIRE_TEST_LONG, and quick otherwise.
// A test with many seeds uses package seeds instead.
func Scale[T any](quick, long T) T {
	if size := os.Getenv("QUIRE_TEST_LONG"); size == "1" || size == "ci" {
		return long
	}
	return quick
}

// SkipIfShort leaves a test out of make quick and make test-race.
// It is for tests that run the built program, or take more than a few seconds.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}
