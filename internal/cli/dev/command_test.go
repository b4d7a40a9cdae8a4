package dev

import "github.com/quire-log/quire/internal/testing/clitest"

// Run runs `quire dev` with a command line.
var Run = clitest.Func(Command)
