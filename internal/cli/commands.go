package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools"
)

// Main runs the command that argv names: by the program's name, for a link such as kafka-topics.sh, or by the first argument.
func Main(argv []string, stdin io.Reader, stdout, stderr io.Writer) int {
	terminal := command.IsTerminal(stdin) && command.IsTerminal(stdout)
	env := command.Env{Stdin: stdin, Stdout: stdout, Stderr: stderr, Interrupted: interrupted, Terminal: terminal}
	signal.Ignore(syscall.SIGPIPE) // a write to a closed pipe is an error instead, as in Java
	name := filepath.Base(argv[0])
	if !strings.HasPrefix(name, kafkatools.Prefix) {
		return Run(env, argv[1:])
	}
	tool, ok := findTool(name)
	if !ok {
		fmt.Fprintf(stderr, "%s is not one of quire's tools; quire help lists them\n", name)
		return command.ExitFailure
	}
	return tool.Run(env, argv[1:])
}

// flagCommands are the flags that stand for a command.
var flagCommands = map[string]string{"-h": "help", "--help": "help", "--version": "version"}

// Run runs the command line that follows "quire". Kafka's tools and the commands that run a node ignore a failed write.
// Any other command fails if its output is incomplete.
func Run(env command.Env, args []string) int {
	if len(args) == 0 {
		args = []string{"help"}
	}
	name := cmp.Or(flagCommands[args[0]], args[0])
	if strings.HasPrefix(name, "-") {
		fmt.Fprintf(env.Stderr, "quire: no command %q\n", name)
		fmt.Fprint(env.Stderr, "Flags go after the command, as in quire topic list --profile prod.\n", seeHelp)
		return command.ExitUsage
	}
	args = append([]string{name}, args[1:]...)
	runsNode := slices.Contains([]string{"serve", "dev", "container", "kubernetes"}, name)
	if strings.HasPrefix(name, kafkatools.Prefix) || runsNode {
		return command.Execute(rootFor(env, name), env, args)
	}
	out := &errorRecorder{Writer: env.Stdout}
	env.Stdout = out
	code := command.Execute(rootFor(env, name), env, args)
	if err := out.failure(); code == command.ExitOK && err != nil && !oserror.BrokenPipe(err) {
		fmt.Fprintf(env.Stderr, "quire %s: the output is not complete: %v\n", name, err)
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
