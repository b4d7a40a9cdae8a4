package cli

import (
	"testing"

	"github.com/quire-log/quire/internal/command"
)

func TestACommandIsBuiltWithoutTheOthers(t *testing.T) {
	for _, c := range Root(command.Env{}).Commands() {
		if c.GroupID == toolSection {
			continue
		}
		if built := rootFor(command.Env{}, c.Name()).Commands(); len(built) != 1 || built[0].Name() != c.Name() {
			t.Errorf("quire %s builds %d commands, the first of which is %s", c.Name(), len(built), built[0].Name())
		}
	}
}
