package explain

import "github.com/quire-log/quire/internal/testing/clitest"

// Run runs `quire explain` with a command line.
var Run = clitest.Func(Command)
