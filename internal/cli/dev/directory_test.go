//go:build !windows

package dev

import (
	"bufio"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
)

// TestMain lets the test binary stand in for quire dev.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "dev" {
		os.Exit(Run(command.Env{Stdout: os.Stdout, Stderr: os.Stderr}, os.Args[2:]))
	}
	os.Exit(m.Run())
}

func TestCommaInTheTemporaryDirectoryIsRefused(t *testing.T) {
	root := t.TempDir()
	temporary := filepath.Join(root, "a,b")
	must.Succeed(t, os.Mkdir(temporary, 0o700))
	t.Chdir(root)
	t.Setenv("TMPDIR", temporary)
	code, _, stderr := clitest.Run(Run, "", "--json", "--topic", "a/b") // the topic ends a run that is not refused
	if code != command.ExitFailure || !strings.Contains(stderr, "has a comma") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
	if left := must.Get(os.ReadDir(root)); len(left) != 1 {
		t.Errorf("files were written outside the temporary directory: %v", left)
	}
}

// startUnder runs quire dev on disk under a shell, and returns the shell, the addresses, and the command's standard output.
func startUnder(t *testing.T, temporary string) (*exec.Cmd, addresses, io.Reader) {
	shell := exec.Command("sh", "-c", `"$0" dev --json --topic t; :`, must.Get(os.Executable()))
	shell.Env = append(os.Environ(), "TMPDIR="+temporary)
	out, in, err := os.Pipe()
	must.Succeed(t, err)
	t.Cleanup(func() { must.Succeed(t, out.Close()) })
	shell.Stdout = in
	must.Succeed(t, shell.Start(), in.Close())
	var a addresses
	must.Succeed(t, json.Unmarshal(must.Get(bufio.NewReader(out).ReadBytes('\n')), &a))
	return shell, a, out
}

func TestNothingOutlivesAKilledParentOrAKilledRun(t *testing.T) {
	t.Parallel()
	temporary := t.TempDir()
	directories := func() int { return len(must.Get(filepath.Glob(filepath.Join(temporary, "quire-dev-*")))) }
	foreign := filepath.Join(temporary, "quire-dev-of-an-earlier-release")
	must.Succeed(t, os.Mkdir(foreign, 0o700))

	killedShell, killed, _ := startUnder(t, temporary)
	must.Succeed(t, must.Get(os.FindProcess(killed.PID)).Kill(), killedShell.Wait())
	first, _, firstOut := startUnder(t, temporary)
	second, _, secondOut := startUnder(t, temporary)
	if n := directories(); n != 3 {
		t.Errorf("%d directories, want those of two runs and the foreign one", n)
	}
	for shell, out := range map[*exec.Cmd]io.Reader{first: firstOut, second: secondOut} {
		must.Succeed(t, shell.Process.Kill())
		if shell.Wait() == nil {
			t.Error("the shell was not killed")
		}
		must.Get(io.ReadAll(out)) // the pipe closes when quire dev ends
	}
	if n := directories(); n != 1 {
		t.Errorf("%d directories, want only the foreign one", n)
	}
}
