package dev

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/must"
)

// stopWhenAnnounced is a standard output that answers its first text with a signal.
type stopWhenAnnounced struct {
	strings.Builder
	signals chan os.Signal
}

func (s *stopWhenAnnounced) Write(p []byte) (int, error) {
	s.signals <- os.Interrupt
	return s.Builder.Write(p)
}

func runUntilAnnounced(stdin io.Reader, args ...string) (code int, output string) {
	var stderr strings.Builder
	out := &stopWhenAnnounced{signals: make(chan os.Signal, 1)}
	env := command.Env{Stdin: stdin, Stdout: out, Stderr: &stderr, Interrupted: func() <-chan os.Signal { return out.signals }}
	code = Run(env, append(args, "--in-memory", "--port=0"))
	return code, out.String() + stderr.String()
}

func TestApplyShowsOnlyThePasswordsThatItDraws(t *testing.T) {
	dir := t.TempDir()
	must.Succeed(t, os.WriteFile(filepath.Join(dir, "shop"), []byte("hunter2\n"), 0o600),
		os.WriteFile(filepath.Join(dir, "shop.yaml"), []byte("users: {shop: {password: {file: shop}, writes: orders}}"), 0o600))
	code, out := runUntilAnnounced(strings.NewReader("users: {billing: {reads: orders, groups: billing}}"),
		"--apply", dir, "--apply", "-", "--acls", `[{"user":"billing","operations":["write"],"topic":"bills"}]`)
	for _, want := range []string{"shop, with the password in the file ", "billing, with the password ", `username="quire-admin"`} {
		if code != 0 || !strings.Contains(out, want) || strings.Contains(out, "hunter2") {
			t.Errorf("exit code %d, want %q in: %s", code, want, out)
		}
	}
}

func TestApplyRefuses(t *testing.T) {
	for _, c := range []struct {
		file, flag string
		code       int
		want       string
	}{
		{"topics:\n  a: {partitons: 1}", "--json", 1, "standard input:2: "},
		{"users: {shop: {writes: a}}", "--demo", 2, "a file's users"},
		{"users: {shop: {writes: a}}", `--acls=[{"user":"shpo","operations":["read"],"topic":"a"}]`, 2, "expected shop"},
		{"compatibility: full", "--override=schema.registry.listener=", 1, "no broker serves a schema registry"},
	} {
		code, out := runUntilAnnounced(strings.NewReader(c.file), "--apply=-", c.flag)
		if code != c.code || !strings.Contains(out, c.want) {
			t.Errorf("%+v: exit code %d: %s", c, code, out)
		}
	}
}
