package doctor

import "github.com/quire-log/quire/internal/testing/clitest"

// Run runs `quire doctor` with a command line.
var Run = clitest.Func(Command)
