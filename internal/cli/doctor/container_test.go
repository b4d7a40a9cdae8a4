package doctor

import (
	"os"
	"path/filepath"
	"testing"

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
