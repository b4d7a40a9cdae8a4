package bench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
)

// BenchmarkCommandStart times quire version, which is what every command pays to start. It takes turns with a program that only
// initializes the same libraries, and with the build that QUIRE_PREVIOUS names.
func BenchmarkCommandStart(b *testing.B) {
	const runs = 101
	quire, err := program()
	must.Succeed(b, err)
	programs, units := []string{quire, buildLibraries(b)}, []string{"ms", "libraries ms", "previous ms"}
	if previous := os.Getenv("QUIRE_PREVIOUS"); previous != "" {
		programs = append(programs, previous)
	}
	reportRounds(b, func() (figures []figure) {
		times := make([][]time.Duration, len(programs))
		for range runs {
			for i, path := range programs {
				began := time.Now()
				must.Succeed(b, exec.Command(path, "version").Run())
				times[i] = append(times[i], time.Since(began))
			}
		}
		for i := range programs {
			slices.Sort(times[i])
			figures = append(figures, figure{units[i], times[i][runs/2].Seconds() * 1000})
		}
		return append(figures, initFigures(b, quire)...)
	})
}

// initFigures divides the time of the packages' initialization between Quire's own and its libraries, as the runtime traces it.
func initFigures(b *testing.B, quire string) []figure {
	const runs = 21
	own, libraries := figure{unit: "own init ms"}, figure{unit: "library init ms"}
	for range runs {
		version := exec.Command(quire, "version")
		version.Env = append(os.Environ(), "GODEBUG=inittrace=1")
		for line := range strings.Lines(string(must.Get(version.CombinedOutput()))) {
			if !strings.HasPrefix(line, "init ") {
				continue
			}
			var name string
			var began, took float64
			must.Get(fmt.Sscanf(line, "init %s @%f ms, %f ms", &name, &began, &took))
			if name == "main" || strings.HasPrefix(name, "github.com/quire-log/quire") {
				own.value += took / runs
			} else {
				libraries.value += took / runs
			}
		}
	}
	return []figure{own, libraries}
}

// buildLibraries returns a program that imports every library that Quire's packages do, and has an empty main function.
func buildLibraries(b *testing.B) string {
	const ownImports = `{{if and .Module .Module.Main}}{{join .Imports " "}}{{end}}`
	imports := must.Get(exec.Command("go", "list", "-deps", "-f", ownImports, "../cmd/quire").Output())
	source := []byte("package main\n")
	for _, path := range slices.Compact(slices.Sorted(strings.FieldsSeq(string(imports)))) {
		if !strings.HasPrefix(path, "github.com/quire-log/quire") {
			source = fmt.Appendf(source, "import _ %q\n", path)
		}
	}
	program := filepath.Join(b.TempDir(), "libraries")
	must.Succeed(b, os.WriteFile(program+".go", append(source, "func main() {}\n"...), 0o600))
	if out, err := exec.Command("go", "build", "-o", program, program+".go").CombinedOutput(); err != nil {
		b.Fatalf("%v:\n%s", err, out)
	}
	return program
}
