package rig

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

// logsVariable names the directory for the logs of a sandbox. It is set only in a sandbox.
const logsVariable = "QUIRE_RIG_LOGS"

// A Sandbox is a running copy of the test program, as its parent sees it. The two exchange JSON values.
type Sandbox struct {
	process *exec.Cmd
	orders  io.Writer
	reports *json.Decoder
	logName string
	err     error // of the first exchange that failed
}

// StartSandbox runs the test program with args, which select a test that calls [Enter], and with more environment variables.
// Its output, and the logs that it creates, go to the directory logs.
func StartSandbox(tb testing.TB, logs string, env []string, args ...string) *Sandbox {
	self, err := os.Executable()
	must.Succeed(tb, err, os.MkdirAll(logs, 0o755))
	output, err := os.Create(filepath.Join(logs, "sandbox.log"))
	must.Succeed(tb, err)
	defer output.Close()

	process := exec.Command(self, append(args, "-test.v")...)
	process.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNET, Unshareflags: syscall.CLONE_NEWNS}
	process.Env = slices.Concat(os.Environ(), env, []string{
		logsVariable + "=" + logs, "TMPDIR=" + tb.TempDir(), "GOTMPDIR=",
		// At the rates of these tests, a JVM's optimizing compiler would take more CPU time than it saves.
		"JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 -XX:-UsePerfData",
	})
	orders, err := process.StdinPipe()
	must.Succeed(tb, err)
	reports, reporter, err := os.Pipe()
	must.Succeed(tb, err)
	defer reporter.Close()
	tb.Cleanup(func() { must.Succeed(tb, reports.Close()) })
	process.Stdout, process.Stderr, process.ExtraFiles = output, output, []*os.File{reporter}
	must.Succeed(tb, process.Start())
	return &Sandbox{process: process, orders: orders, reports: json.NewDecoder(reports), logName: output.Name()}
}

// Send passes a value to [Rig.Receive]. [Sandbox.Wait] returns its error.
func (s *Sandbox) Send(value any) {
	if s.err == nil {
		s.err = json.NewEncoder(s.orders).Encode(value)
	}
}

// Receive waits for a value from [Rig.Send]. [Sandbox.Wait] returns its error.
func (s *Sandbox) Receive(into any) {
	if s.err == nil {
		s.err = s.reports.Decode(into)
	}
}

// Wait returns when the sandbox has ended. An error includes the sandbox's output.
func (s *Sandbox) Wait() error {
	if err := cmp.Or(s.process.Wait(), s.err); err != nil {
		output, readErr := os.ReadFile(s.logName)
		return errors.Join(fmt.Errorf("%w\n%s", err, output), readErr)
	}
	return nil
}
