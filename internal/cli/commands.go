package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools"
)

// lookup finds a command by its name, which may end in .sh as Kafka's scripts do.
func lookup(name string) (command.Command, bool) {
	return command.Find(Commands(), strings.TrimSuffix(name, ".sh"))
}

// Main runs the command that argv names: by the program's name, for a link such as kafka-topics.sh, or by the first argument.
func Main(argv []string, stdin io.Reader, stdout, stderr io.Writer) int {
	terminal := command.IsTerminal(stdin) && command.IsTerminal(stdout)
	env := command.Env{Stdin: stdin, Stdout: stdout, Stderr: stderr, Interrupted: interrupted, Terminal: terminal}
	if name := filepath.Base(argv[0]); strings.HasPrefix(name, kafkatools.Prefix) {
		if c, ok := lookup(name); ok {
			return runTool(c, env, argv[1:])
		}
		fmt.Fprintf(stderr, "%s is not one of quire's tools; quire help lists them\n", name)
		return 1
	}
	if len(argv) < 2 {
		return help(env, nil)
	}
	name := argv[1]
	switch name {
	case "-h", "-help", "--help":
		name = "help"
	case "--version":
		name = "version"
	}
	c, ok := lookup(name)
	if !ok {
		fmt.Fprintf(stderr, "quire: no command %q\n", name)
		if strings.HasPrefix(name, "-") {
			fmt.Fprintln(stderr, "Flags go after the command, as in quire topic list --profile prod.")
		} else if near := nearest(name); near != "" {
			fmt.Fprintf(stderr, "Did you mean %s?\n", near)
		}
		fmt.Fprintln(stderr, "quire help lists the commands.")
		return 2
	}
	return runTool(c, env, argv[2:])
}

// runTool makes a write to a closed pipe an error instead of a signal, as Java does. Kafka's tools and the commands that run a node
// ignore a failed write. Any other command fails if its output is incomplete.
func runTool(c command.Command, env command.Env, args []string) int {
	signal.Ignore(syscall.SIGPIPE)
	runsNode := slices.Contains([]string{"serve", "dev", "container", "kubernetes"}, c.Name)
	if strings.HasPrefix(c.Name, kafkatools.Prefix) || runsNode {
		return c.Execute(env, "quire", args)
	}
	out := &errorRecorder{Writer: env.Stdout}
	env.Stdout = out
	code := c.Execute(env, "quire", args)
	if err := out.failure(); code == command.ExitOK && err != nil && !errors.Is(err, syscall.EPIPE) {
		fmt.Fprintf(env.Stderr, "quire %s: the output is not complete: %v\n", c.Name, err)
		return command.ExitFailure
	}
	return code
}

// An errorRecorder remembers the first write that failed.
type errorRecorder struct {
	io.Writer

	mu  sync.Mutex
	err error
}

func (w *errorRecorder) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	if err != nil {
		w.mu.Lock()
		w.err = cmp.Or(w.err, err)
		w.mu.Unlock()
	}
	return n, err
}

// Unwrap lets command.IsTerminal see the stream.
func (w *errorRecorder) Unwrap() io.Writer { return w.Writer }

func (w *errorRecorder) failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

func interrupted() <-chan os.Signal {
	ch := make(chan os.Signal, 2)
	signal.Notify(ch, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // nohup has it ignored, and Notify would undo that
		signal.Notify(ch, syscall.SIGHUP)
	}
	return ch
}
