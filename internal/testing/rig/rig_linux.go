package rig

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
)

// A Rig is a sandbox, as the test inside it sees it.
type Rig struct {
	tb      testing.TB
	ctx     context.Context
	orders  *json.Decoder
	reports *json.Encoder
}

// InSandbox reports whether [StartSandbox] has started this process.
func InSandbox() bool { return os.Getenv(logsVariable) != "" }

// Enter prepares the sandbox of this process. Its temporary files are then in memory, so that the machine's disk delays nothing.
func Enter(tb testing.TB) *Rig {
	if os.Getpid() != 1 {
		tb.Fatalf("%s is set outside the namespaces of a sandbox", logsVariable)
	}
	// An interrupt must let the cleanups run: they remove cgroups, and no signal ends a process that waits for a frozen file system.
	ctx, stop := signal.NotifyContext(tb.Context(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	tb.Cleanup(stop)
	r := &Rig{tb: tb, ctx: ctx, orders: json.NewDecoder(os.Stdin), reports: json.NewEncoder(os.NewFile(3, "reports"))}
	r.Must(syscall.Mount("proc", "/proc", "proc", 0, ""), syscall.Mount("tmpfs", os.TempDir(), "tmpfs", 0, ""))
	r.Run("ip", "link", "set", "lo", "up")
	return r
}

// Context ends with the test, or at an interrupt.
func (r *Rig) Context() context.Context { return r.ctx }

// Send passes a value to [Sandbox.Receive].
func (r *Rig) Send(value any) { r.Must(r.reports.Encode(value)) }

// Receive waits for a value from [Sandbox.Send].
func (r *Rig) Receive(into any) { r.Must(r.orders.Decode(into)) }

// Must fails the test if any of the errors is not nil.
func (r *Rig) Must(errs ...error) {
	r.tb.Helper()
	must.Succeed(r.tb, errs...)
}

// Confirm fails the test unless a fault or a limit has taken effect.
func (r *Rig) Confirm(happened bool, otherwise string) {
	r.tb.Helper()
	if !happened {
		r.tb.Fatal("a condition of the test did not take effect: ", otherwise)
	}
}

// Run returns the output of a command, which must succeed.
func (r *Rig) Run(name string, args ...string) string {
	r.tb.Helper()
	return Run(r.tb, name, args...)
}

// ReadFile returns the text of a file.
func (r *Rig) ReadFile(name string) string {
	r.tb.Helper()
	text, err := os.ReadFile(name)
	r.Must(err)
	return string(text)
}

// CreateLog creates a file that outlasts the sandbox. It is closed when the test ends.
func (r *Rig) CreateLog(name string) *os.File {
	file, err := os.Create(filepath.Join(os.Getenv(logsVariable), name+".log"))
	r.Must(err)
	r.tb.Cleanup(func() { r.Must(file.Close()) })
	return file
}

// Start starts a process. The function that it returns kills the process, and so does the end of the test.
func (r *Rig) Start(process *exec.Cmd) (kill func()) { return Launch(r.tb, process).Kill }

// Sleep sleeps, and reports whether ctx has outlasted that.
func Sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(duration):
		return ctx.Err() == nil
	}
}
