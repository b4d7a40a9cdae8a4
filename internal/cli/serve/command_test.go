package serve

import "github.com/quire-log/quire/internal/testing/clitest"

// These run `quire serve`, `quire config` and `quire container` with a command line.
var (
	Run       = clitest.Func(Command)
	Config    = clitest.Func(ConfigCommand)
	Container = clitest.Func(ContainerCommand)
)
