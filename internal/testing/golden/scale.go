package golden

import (
	"os"
	"testing"
)

// Scale returns the size of a test: long if QUIRE_TEST_LONG is set, as in CI and under make test-long, and quick otherwise.
// A test with many seeds uses package seeds instead.
func Scale[T any](quick, long T) T {
	if size := os.Getenv("QUIRE_TEST_LONG"); size == "1" || size == "ci" {
		return long
	}
	return quick
}

// SkipIfShort leaves a test out of make quick and make test SUITE=race.
// It is for tests that run the built program, or take more than a few seconds.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}

// Brief reports whether this is a plain make test, which saves time. With PACKAGES, in CI and under go test, it is not.
func Brief() bool { return os.Getenv("QUIRE_TEST_BRIEF") != "" }

// LeaveToCI leaves a test out of a plain make test. It is for costly tests that Scale cannot make smaller.
func LeaveToCI(t testing.TB) {
	t.Helper()
	if Brief() {
		t.Skip("runs with make test QUIRE_TEST_LONG=ci")
	}
}

// SkipWithoutInlining skips a test that counts allocations, if the Makefile has turned inlining off to compile faster.
func SkipWithoutInlining(t testing.TB) {
	t.Helper()
	if os.Getenv("QUIRE_TEST_INLINING") == "off" {
		t.Skip("needs inlining, as in make test QUIRE_TEST_LONG=ci")
	}
}
