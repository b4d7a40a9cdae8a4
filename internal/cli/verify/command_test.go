package verify

import "github.com/quire-log/quire/internal/testing/clitest"

// Run runs `quire verify` with a command line.
var Run = clitest.Func(Command)
