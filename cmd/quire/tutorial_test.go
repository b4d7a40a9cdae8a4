package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestTutorial runs docs/tutorials/first-steps.md on free ports. A properties block is saved under the name in its first line.
// Each "$ " command of a console block must succeed and print the lines below it, in which "..." matches anything.
func TestTutorial(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/tutorials/first-steps.md")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if out, err := exec.Command("go", "build", "-o", filepath.Join(dir, "bin/quire"), ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	ports := replacePorts(t, ":9092", ":9094", ":9644")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	shell := func(line string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "sh", "-c", ports.Replace(line))
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "HOME="+dir, "KAFKA_OPTS=", "PATH="+dir+"/quire-bin:"+os.Getenv("PATH"))
		return cmd
	}
	stop, commands := func() {}, 0
	defer func() { stop() }()
	for _, block := range regexp.MustCompile("(?s)```(console|properties)(\n.*?)```").FindAllStringSubmatch(string(page), -1) {
		if block[1] == "properties" {
			if err := os.WriteFile(filepath.Join(dir, strings.Fields(block[2])[1]), []byte(ports.Replace(block[2])), 0o600); err != nil {
				t.Fatal(err)
			}
			continue
		}
		for _, step := range strings.Split(strings.ReplaceAll(block[2], "\\\n", ""), "\n$ ")[1:] {
			line, want, _ := strings.Cut(step, "\n")
			switch { // these commands use default ports
			case line == "quire serve":
				line += " --override listeners=PLAINTEXT://127.0.0.1:9092"
			case strings.HasPrefix(line, "quire explain"), strings.HasPrefix(line, "quire group lag"):
				line += " --admin-url 127.0.0.1:9644"
			}
			var out []byte
			if strings.HasPrefix(line, "quire serve") {
				stop()
				out, stop = startServing(t, shell("exec "+line+" --override admin.listener=127.0.0.1:9644"))
			} else if out, err = shell(line).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", line, err, out)
			}
			pattern := regexp.QuoteMeta(strings.Join(strings.Fields(ports.Replace(want)), " "))
			pattern = regexp.MustCompile(` ?(\\\.){3} ?`).ReplaceAllString(pattern, ".*")
			if !regexp.MustCompile("^" + pattern + "$").Match(bytes.Join(bytes.Fields(out), []byte(" "))) {
				t.Errorf("%s printed\n%s\nwant\n%s", line, out, want)
			}
			commands++
		}
	}
	if want := bytes.Count(page, []byte("\n$ ")); commands != want || want == 0 {
		t.Errorf("ran %d of %d commands", commands, want)
	}
}

// replacePorts maps each ":PORT" to a port that is free now.
func replacePorts(t *testing.T, ports ...string) *strings.Replacer {
	var pairs []string
	for _, port := range ports {
		l, err := net.Listen("tcp", fixedAddr(t))
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		pairs = append(pairs, port, fmt.Sprint(":", l.Addr().(*net.TCPAddr).Port))
	}
	return strings.NewReplacer(pairs...)
}

// startServing starts a node and returns the first line of its output, which it prints once it is ready.
func startServing(t *testing.T, cmd *exec.Cmd) (line []byte, stop func()) {
	cmd.Stderr = t.Output()
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	if line, err = bufio.NewReader(stdout).ReadBytes('\n'); err != nil {
		t.Fatal(err, cmd.Wait())
	}
	return line, sync.OnceFunc(func() {
		if err := errors.Join(cmd.Process.Signal(os.Interrupt), cmd.Wait()); err != nil {
			t.Error(err)
		}
	})
}
