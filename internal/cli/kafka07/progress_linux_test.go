package kafka07

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/quiretest"
)

// On a terminal an import shows how far it is, and takes the bar away at its end; in a pipe there is nothing of it.
func TestImportBar(t *testing.T) {
	address := quiretest.Start(t).Addr()
	dir := filepath.Join(t.TempDir(), "my_topic_0")
	makeClassic(t, dir, 30)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	command := func(topic string, stderr io.Writer) (*exec.Cmd, *bytes.Buffer) {
		cmd := exec.Command(self)
		cmd.Env = append(os.Environ(), importArgs+"="+strings.Join([]string{"import", dir, "--topic", topic, "--bootstrap-server", address}, "\n"))
		var stdout bytes.Buffer
		cmd.Stdout, cmd.Stderr = &stdout, stderr
		return cmd, &stdout
	}
	screen, terminal := clitest.OpenTerminal(t)
	cmd, stdout := command("seen", terminal)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	terminal.Close()
	shown, err := io.ReadAll(screen) // until the last who has the terminal is gone
	if err != nil && !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v\n%s", err, shown)
	}
	t.Logf("%q", shown)
	for _, s := range []string{"my_topic_0", "% of ", " KiB", "["} {
		if !bytes.Contains(shown, []byte(s)) {
			t.Errorf("the terminal does not show %q: %q", s, shown)
		}
	}
	if !strings.Contains(stdout.String(), "messages into seen, partition 0") || strings.ContainsAny(stdout.String(), "\x1b%") {
		t.Errorf("standard output: %q", stdout.String())
	}

	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer read.Close()
	cmd, stdout = command("unseen", write)
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	write.Close()
	if text, err := io.ReadAll(read); err != nil || len(text) > 0 || !strings.Contains(stdout.String(), "messages into unseen, partition 0") {
		t.Errorf("in a pipe: %q, %v; standard output %q", text, err, stdout.String())
	}
}
