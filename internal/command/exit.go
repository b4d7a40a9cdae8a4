package command

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// The exit codes of Quire's own commands. Kafka's tools have their own.
const (
	ExitOK      = 0
	ExitFailure = 1 // the command failed, or its check found a problem
	ExitUsage   = 2 // the command line is invalid
)

// An ExitError ends a command at once and prints nothing more.
type ExitError struct{ Code int }

func (e *ExitError) Error() string { return fmt.Sprintf("exit %d", e.Code) }

// Exit returns the error that ends a command with a code, or nil for ExitOK.
func Exit(code int) error {
	if code == ExitOK {
		return nil
	}
	return &ExitError{code}
}

// A usageError is a mistake in the command line.
type usageError string

func (e usageError) Error() string { return string(e) }

// Usagef returns the error for a mistake in the command line.
func Usagef(format string, a ...any) error { return usageError(fmt.Sprintf(format, a...)) }

// Report prints the error that a command ended with, if any, and returns the exit code. After a usage error it only points to
// the help, which would push the message off the screen.
func Report(c *cobra.Command, err error) int {
	if err == nil {
		return ExitOK
	}
	if errors.Is(err, pflag.ErrHelp) {
		return Report(c, c.Help())
	}
	if exit, ok := errors.AsType[*ExitError](err); ok {
		return exit.Code
	}
	if _, ok := errors.AsType[usageError](err); ok {
		c.PrintErrf("%s %s\nSee %s --help.\n", errPrefix(c), PrintableExcept(err.Error(), "\n"), c.CommandPath())
		return ExitUsage
	}
	c.PrintErrf("%s %s\n", errPrefix(c), PrintableExcept(err.Error(), "\n\t"))
	return ExitFailure
}

// errPrefix is what a command's errors begin with: its name, unless it or its parent has called SetErrPrefix.
func errPrefix(c *cobra.Command) string {
	if prefix := c.ErrPrefix(); prefix != c.Root().ErrPrefix() {
		return prefix
	}
	return c.CommandPath() + ":"
}
