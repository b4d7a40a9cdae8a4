//go:build invariants

package invariants

import "os"

// Enabled is true in builds with the tag "invariants", unless the process starts with QUIRE_INVARIANTS=off. Such a process behaves
// like a release, so the same compiled packages serve for tests with and without the checks.
var Enabled = os.Getenv("QUIRE_INVARIANTS") != "off"
