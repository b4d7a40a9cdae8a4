package command

import (
	"context"
	"io"
	"os"
	"syscall"
)

// A Func is a command that parses its own command line, as Kafka's tools do. It returns its exit code.
type Func func(env Env, args []string) int

// Env holds the streams and signals of a command.
type Env struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// Interrupted delivers the signals that ask the tool to end, from the first call on. Nil: there are none.
	Interrupted func() <-chan os.Signal
	// Terminal is true if standard input and output are a terminal, so that the command may ask questions.
	Terminal bool
}

// Signals returns the channel of Interrupted, or nil, which never delivers.
func (env Env) Signals() <-chan os.Signal {
	if env.Interrupted == nil {
		return nil
	}
	return env.Interrupted()
}

// SignalCode returns the exit code of a process that a signal ended.
func SignalCode(sig os.Signal) int {
	if n, ok := sig.(syscall.Signal); ok {
		return 128 + int(n)
	}
	return 1
}

// IsTerminal reports whether a stream is a character device other than the null device.
func IsTerminal(stream any) bool {
	if w, ok := stream.(interface{ Unwrap() io.Writer }); ok {
		stream = w.Unwrap()
	}
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(info, null)
}

// KafkaCommit is the commit that Kafka's release names.
const KafkaCommit = "1156b2752aaa28ea"

// UntilInterrupted returns a context that a signal ends. end waits for the watcher and returns the signal, nil without one.
// It is for a command that has something to finish. In all others, a signal ends the process at once.
func UntilInterrupted(parent context.Context, env Env) (_ context.Context, end func() os.Signal) {
	ctx, cancel := context.WithCancel(parent)
	got := make(chan os.Signal, 1)
	watched := make(chan struct{})
	signals := env.Signals()
	go func() {
		defer close(watched)
		select {
		case sig := <-signals:
			got <- sig
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, func() os.Signal {
		cancel()
		<-watched
		select {
		case sig := <-got:
			return sig
		default:
			return nil
		}
	}
}
