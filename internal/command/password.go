package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/textfile"
)

// PasswordStdinFlag defines --password-stdin, for ReadPassword.
func PasswordStdinFlag(c *cobra.Command) *bool {
	return c.Flags().Bool("password-stdin", false, "read the password from standard input instead of asking")
}

// ReadPassword asks for a password without showing it, once for each prompt. With fromStdin it reads standard input, unless
// that is a terminal. That time does not count against the deadline.
func ReadPassword(ctx context.Context, env Env, fromStdin bool, prompts ...string) (string, error) {
	defer deadline.Suspend(ctx)()
	var password string
	switch {
	case IsTerminal(env.Stdin):
		for i, prompt := range prompts {
			fmt.Fprint(env.Stderr, Printable(prompt))
			typed, err := term.ReadPassword(int(env.Stdin.(*os.File).Fd()))
			fmt.Fprintln(env.Stderr)
			if err != nil {
				return "", fmt.Errorf("cannot read the password: %w", err)
			}
			if i > 0 && string(typed) != password {
				return "", errors.New("the passwords differ")
			}
			password = string(typed)
		}
	case fromStdin:
		raw, err := io.ReadAll(io.LimitReader(env.Stdin, answerMax+1))
		if len(raw) > answerMax {
			return "", fmt.Errorf("the password is longer than %d bytes", answerMax)
		}
		if err == nil {
			raw, _, err = textfile.Decode(raw)
		}
		if err != nil {
			return "", fmt.Errorf("cannot read the password: %w", err)
		}
		password = strings.Trim(string(raw), "\r\n")
	default:
		return "", errors.New("there is no terminal to ask for the password on: pipe it in with --password-stdin")
	}
	if password == "" || strings.ContainsAny(password, "\r\n") {
		return "", errors.New("the password must be one line that is not empty")
	}
	return password, nil
}
