package kafka07

import "github.com/quire-log/quire/internal/testing/clitest"

// Run runs `quire classic` with a command line.
var Run = clitest.Func(Command)
