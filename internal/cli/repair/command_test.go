package repair

import "github.com/quire-log/quire/internal/testing/clitest"

// Run runs `quire repair` with a command line.
var Run = clitest.Func(Command)
