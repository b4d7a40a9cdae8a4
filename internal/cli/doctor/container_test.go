package doctor

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/config/container"
)

func TestInTheImageTheContainersNodeIsChecked(t *testing.T) {
	root := t.TempDir()
	for _, step := range []struct{ file, want string }{{container.FinalFile, ""}, {container.DefaultFile, "7"}} {
		name := filepath.Join(root, step.file)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte("node.id=7\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if file, _, err := nodeFile(root, ""); err != nil || file.Values["node.id"] != step.want {
			t.Errorf("with %s: %v, %v", step.file, file, err)
		}
	}
}

func TestSkippedClusterChecksAreNamed(t *testing.T) {
	for _, inContainer := range []bool{true, false} {
		for why, settings := range map[string]map[string]string{
			"the configuration has errors": {"num.partitions": "x"},
			"the node is not running":      {},
			"uses SASL_PLAINTEXT": {"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "inter.broker.listener.name": "SASL_PLAINTEXT",
				"sasl.enabled.mechanisms": "SCRAM-SHA-256", "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-256"},
		} {
			values := map[string]string{"log.dirs": t.TempDir(), "listeners": "PLAINTEXT://127.0.0.1:0", "admin.listener": "", "console.listener": ""}
			maps.Copy(values, settings)
			d, out := newDoctor()
			d.inContainer = inContainer
			d.node(t.Context(), &serverconfig.File{Properties: config.Properties{Values: values}}, nil)
			d.end()
			got := out.String()
			if strings.Contains(got, why) != inContainer || strings.HasSuffix(got, "1 check could not be made\n") != inContainer {
				t.Errorf("%s, in a container %t:\n%s", why, inContainer, got)
			}
		}
	}
}
