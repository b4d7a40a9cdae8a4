package connect

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/testing/must"
)

// A pipe is empty when it is read again, and a command would then go to another cluster, or go without its login.
func TestAPropertiesFileIsReadOnce(t *testing.T) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	t.Setenv(ProfileVariable, "")
	path := filepath.Join(t.TempDir(), "pipe")
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	first, second := Flags(flags), SourceFlags(flags)
	must.Succeed(t, flags.Parse([]string{"--command-config", path, "--from", "f:1", "--from-config", path}))
	for _, content := range []string{"bootstrap.servers=f:1\nsecret=s", ""} {
		must.Succeed(t, os.WriteFile(path, []byte(content), 0o600))
		for _, got := range []target{must.Get(first.target()), must.Get(second.target())} {
			if got.props[bootstrapKey] != "f:1" || got.props["secret"] != "s" {
				t.Errorf("with %q in the file: %v", content, got.props)
			}
			clear(got.props)
		}
	}
}
