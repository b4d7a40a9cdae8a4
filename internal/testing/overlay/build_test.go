package overlay

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
)

// steppedClocks returns the overlay of package time with which the simulation can step each node's wall clock.
func steppedClocks(t *testing.T) map[string][]byte {
	path, err := exec.Command(golden.Root(t, ".ci", "clock-overlay")).Output()
	must.Succeed(t, err)
	text, err := os.ReadFile(strings.TrimSpace(string(path)))
	must.Succeed(t, err)
	var overlay struct{ Replace map[string]string }
	must.Succeed(t, json.Unmarshal(text, &overlay))
	files := map[string][]byte{}
	for original, replacement := range overlay.Replace {
		files[original], err = os.ReadFile(replacement)
		must.Succeed(t, err)
	}
	return files
}

// goTestWith runs go test with some files replaced.
func goTestWith(t *testing.T, files map[string][]byte, args ...string) ([]byte, error) {
	paths := map[string]string{}
	for original, content := range files {
		paths[original] = filepath.Join(t.TempDir(), "replaced.go")
		must.Succeed(t, os.WriteFile(paths[original], content, 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": paths})
	must.Succeed(t, err)
	overlayFile := filepath.Join(t.TempDir(), "overlay.json")
	must.Succeed(t, os.WriteFile(overlayFile, overlay, 0o600))
	args = append([]string{"test", "-vet=off", "-tags", "invariants,synctests", "-overlay", overlayFile}, args...)
	cmd := exec.Command("go", args...)
	cmd.Dir = golden.Root(t)
	return cmd.CombinedOutput()
}
