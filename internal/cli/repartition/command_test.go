package repartition

import "github.com/quire-log/quire/internal/testing/clitest"

// Run runs `quire topic repartition` with a command line.
var Run = clitest.Func(Command, "topic")
