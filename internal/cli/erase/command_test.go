package erase

import "github.com/quire-log/quire/internal/testing/clitest"

// Run runs `quire erase` with a command line.
var Run = clitest.Func(Command)
