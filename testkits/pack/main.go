// Pack writes the test packages for Python, Node.js and Java, each with Quire's binary inside. Run it in the repository's root:
//
//	go run ./testkits/pack -kinds wheel,npm,jar -out dist linux/amd64 darwin/arm64=FILE
//
// It builds the binary of each target that names no file. Without a target, it takes this machine's. The jar needs a JDK and Maven.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
)

// A platform has the names that the package managers give a target of Go.
type platform struct {
	wheelTags string
	node      string // process.platform and process.arch
	program   string
}

// The Linux binaries are static, so they suit any C library. Go needs macOS 12.
var platforms = map[string]platform{
	"linux/amd64":   {"manylinux2014_x86_64.manylinux_2_17_x86_64.musllinux_1_1_x86_64", "linux-x64", "quire"},
	"linux/arm64":   {"manylinux2014_aarch64.manylinux_2_17_aarch64.musllinux_1_1_aarch64", "linux-arm64", "quire"},
	"darwin/amd64":  {"macosx_12_0_x86_64", "darwin-x64", "quire"},
	"darwin/arm64":  {"macosx_12_0_arm64", "darwin-arm64", "quire"},
	"windows/amd64": {"win_amd64", "win32-x64", "quire.exe"},
}

// A release is what all packages are made from.
type release struct {
	version, out string
	binaries     files // by target
	notices      files
}

var writers = map[string]func(*release) error{"wheel": writeWheels, "npm": writeNPMPackage, "jar": writeMavenArtifact}

func main() {
	kinds := flag.String("kinds", "wheel,npm,jar", "the packages to write")
	version := flag.String("version", "", "their version (default: that of the source)")
	out := flag.String("out", "", "their directory (default: dist)")
	flag.Parse()
	r := &release{version: strings.TrimPrefix(*version, "v"), out: cmp.Or(*out, "dist"), binaries: files{}}
	if err := r.write(strings.Split(*kinds, ","), flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "testkits/pack:", err)
		os.Exit(1)
	}
}

func (r *release) write(kinds, targets []string) (err error) {
	if err := errors.Join(checkKinds(kinds), r.checkVersion()); err != nil {
		return err
	}
	if len(targets) == 0 {
		targets = []string{runtime.GOOS + "/" + runtime.GOARCH}
	}
	for _, pair := range targets {
		if err := r.addBinary(pair); err != nil {
			return err
		}
	}
	if r.notices, err = read(".", "LICENSE", "THIRD_PARTY_NOTICES.txt"); err != nil {
		return err
	}
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	var writing errgroup.Group // most of the time goes to compression
	for _, kind := range kinds {
		writing.Go(func() error { return writers[kind](r) })
	}
	return writing.Wait()
}

// checkKinds finds a missing tool before the binary is built.
func checkKinds(kinds []string) error {
	for _, kind := range kinds {
		if writers[kind] == nil {
			return fmt.Errorf("%q is not wheel, npm or jar", kind)
		}
	}
	for _, tool := range []string{"javac", "mvn"} {
		if _, err := exec.LookPath(tool); err != nil && slices.Contains(kinds, "jar") {
			return fmt.Errorf("the jar needs a JDK and Maven: %w", err)
		}
	}
	return nil
}

var (
	sourceVersion = regexp.MustCompile(`(?m)^const Version = "(.*)"$`)
	validVersion  = regexp.MustCompile(`^\d+\.\d+\.\d+(-[0-9A-Za-z.]+)?$`)
)

func (r *release) checkVersion() error {
	source, err := os.ReadFile("internal/cli/version.go")
	if err != nil {
		return fmt.Errorf("run this in the repository's root: %w", err)
	}
	if found := sourceVersion.FindSubmatch(source); found != nil {
		r.version = cmp.Or(r.version, string(found[1]))
	}
	if !validVersion.MatchString(r.version) {
		return fmt.Errorf("the version %q is not like 1.2.3 or 1.2.3-rc.1", r.version)
	}
	return nil
}

// addBinary takes TARGET or TARGET=FILE.
func (r *release) addBinary(pair string) (err error) {
	target, path, given := strings.Cut(pair, "=")
	if _, known := platforms[target]; !known {
		return fmt.Errorf("%s is not one of %s", target, strings.Join(slices.Sorted(maps.Keys(platforms)), ", "))
	}
	if !given {
		// Without cgo the binary is static. The compiler's other flags are those of `make`, so that the two share compiled packages.
		path = filepath.Join("bin", "testkits", target, "quire")
		goos, goarch, _ := strings.Cut(target, "/")
		build := command(cmp.Or(os.Getenv("GO"), "go"), "build", "-o", path,
			"-ldflags=-s -w -X github.com/quire-log/quire/internal/cli.releaseVersion=v"+r.version, "./cmd/quire")
		build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+goos, "GOARCH="+goarch)
		if err := build.Run(); err != nil {
			return fmt.Errorf("building for %s: %w", target, err)
		}
	}
	r.binaries[target], err = os.ReadFile(path)
	return err
}

func command(name string, args ...string) *exec.Cmd {
	c := exec.Command(name, args...)
	c.Stdout, c.Stderr = os.Stderr, os.Stderr
	return c
}

// save writes a package, and prints its path.
func (r *release) save(name string, content []byte) error {
	path := filepath.Join(r.out, name)
	if err := os.WriteFile(path, content, 0o644); err != nil {
		return err
	}
	_, err := fmt.Println(path)
	return err
}
