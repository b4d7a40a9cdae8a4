package rig

import (
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

// processWaitMax bounds each wait for a process. It allows for a JVM with many partitions on a busy machine.
const processWaitMax = 10 * time.Minute

// A Process is a program that a test has started. Its methods fail that test if the machine does not do what they ask.
type Process struct {
	Pid int

	tb     testing.TB
	cmd    *exec.Cmd
	exited chan struct{}
	err    error // of cmd.Wait; set before exited is closed
}

// Launch starts a command. The end of the test kills it. keeps I4
func Launch(tb testing.TB, cmd *exec.Cmd) *Process {
	tb.Helper()
	must.Succeed(tb, cmd.Start())
	p := &Process{Pid: cmd.Process.Pid, tb: tb, cmd: cmd, exited: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
	tb.Cleanup(p.Kill)
	return p
}

// LaunchNode is [Launch] for a node whose guards the test watches. It copies the node's output to logs.
func LaunchNode(tb testing.TB, cmd *exec.Cmd, logs ...io.Writer) *Process {
	tb.Helper()
	cmd.Stderr = guardtest.Output(tb, logs...)
	if cmd.Stdout == nil {
		cmd.Stdout = cmd.Stderr
	}
	return Launch(tb, cmd)
}

// Serve returns the command that runs a node with settings of the form key=value.
func Serve(program string, settings ...string) *exec.Cmd {
	cmd := exec.Command(program, "serve")
	for _, setting := range settings {
		cmd.Args = append(cmd.Args, "--override", setting)
	}
	return cmd
}

// Run returns the output of a command, which must succeed.
func Run(tb testing.TB, name string, args ...string) string {
	tb.Helper()
	output, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		tb.Fatalf("%s %q: %v\n%s", name, args, err, output)
	}
	return string(output)
}

// AwaitListener returns when an address accepts connections. It fails at once if the process exits.
func (p *Process) AwaitListener(address string) {
	p.tb.Helper()
	timeout := time.After(processWaitMax)
	for {
		conn, err := net.DialTimeout("tcp", address, time.Second)
		if err == nil {
			must.Succeed(p.tb, conn.Close())
			return
		}
		select {
		case <-p.exited:
			p.tb.Fatalf("%s ended before it listened on %s: %v", p.cmd, address, p.cmd.ProcessState)
		case <-timeout:
			p.tb.Fatalf("%s does not listen: %v", p.cmd, err)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// Signal sends a signal, unless the process has exited.
func (p *Process) Signal(signal os.Signal) {
	p.tb.Helper()
	if err := p.cmd.Process.Signal(signal); !errors.Is(err, os.ErrProcessDone) {
		must.Succeed(p.tb, err)
	}
}

// Exited reports whether the process has ended, and all its output is copied.
func (p *Process) Exited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// Wait returns how the process has ended.
func (p *Process) Wait() *os.ProcessState {
	p.tb.Helper()
	select {
	case <-p.exited:
	case <-time.After(processWaitMax):
		p.tb.Fatalf("%s still runs after %v", p.cmd, processWaitMax)
	}
	if p.cmd.ProcessState == nil {
		p.tb.Fatalf("waiting for %s: %v", p.cmd, p.err)
	}
	return p.cmd.ProcessState
}

// AwaitSuccess waits for the process, which must end without an error.
func (p *Process) AwaitSuccess() {
	p.tb.Helper()
	p.Wait()
	if p.err != nil {
		p.tb.Fatalf("%s: %v", p.cmd, p.err)
	}
}

// Kill ends the process at once, and waits for that.
func (p *Process) Kill() {
	p.tb.Helper()
	if !p.Exited() {
		p.Signal(os.Kill)
		p.Wait()
	}
}

// Stop sends SIGTERM, and waits for a clean end.
func (p *Process) Stop() {
	p.tb.Helper()
	const cleanEndOfJVM = 128 + int(syscall.SIGTERM)
	p.Signal(syscall.SIGTERM)
	if p.Wait().ExitCode() != cleanEndOfJVM {
		p.AwaitSuccess()
	}
}

// CPUTime waits for the process, and returns the user and system time that it took.
func (p *Process) CPUTime() time.Duration {
	state := p.Wait()
	return state.UserTime() + state.SystemTime()
}
