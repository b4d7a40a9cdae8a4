package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/testing/golden"
)

// programDir holds the binary that the tests of this package run.
var programDir string

func TestMain(m *testing.M) {
	if size, err := strconv.ParseUint(os.Getenv("QUIRE_TEST_MACHINE_BYTES"), 10, 64); err == nil { // see limitedProgram
		memory.MachineBytes = func() (uint64, error) { return size, nil }
		main()
	}
	if len(os.Args) == 3 && os.Args[1] == faultyDiskCommand {
		if err := serveOnFaultyDisk(os.Args[2]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	var err error
	if programDir, err = os.MkdirTemp("", "quire-program"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	status := m.Run()
	if err := os.RemoveAll(programDir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		status = 1
	}
	os.Exit(status)
}

var buildProgram = sync.OnceValues(func() ([]byte, error) {
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", filepath.Join(programDir, "quire"))
	if golden.Brief() { // with the tags of the tests, all packages are compiled already
		build.Args = append(build.Args, "-tags", "invariants,synctests")
	}
	return build.CombinedOutput()
})

// builtProgram returns the path of the binary, which the first call builds.
func builtProgram(t testing.TB) string {
	t.Helper()
	golden.SkipIfShort(t)
	if out, err := buildProgram(); err != nil {
		t.Fatalf("building: %v\n%s", err, out)
	}
	return filepath.Join(programDir, "quire")
}
