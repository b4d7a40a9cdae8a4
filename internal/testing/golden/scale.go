package golden

import "os"

// Scale returns the size of a test, such as its number of seeds: long if QUIRE_TEST_LONG=1, and quick otherwise.
func Scale[T any](quick, long T) T {
	if os.Getenv("QUIRE_TEST_LONG") == "1" {
		return long
	}
	return quick
}
