package migrate

import "github.com/quire-log/quire/internal/testing/clitest"

// Run runs `quire migrate` with a command line.
var Run = clitest.Func(Command)
