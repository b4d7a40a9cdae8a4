package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/quire-log/quire/internal/base/deadline"
)

// answerMax bounds a line that answers a question.
const answerMax = 4096

// Confirm returns nil if the command may go on: yes (the flag --yes) is set, or the person at the terminal agrees.
// question is a whole sentence, such as "Delete topic orders?". The time until the answer does not count against the deadline.
func Confirm(ctx context.Context, env Env, question string, yes bool) error {
	if yes {
		return nil
	}
	question = PrintableExcept(question, "\n")
	if !env.Terminal {
		return fmt.Errorf("%s There is no terminal to ask on: add --yes to confirm", question)
	}
	fmt.Fprintf(env.Stderr, "%s [y/N] ", question)
	defer deadline.Suspend(ctx)()
	answer, err := awaitAnswer(ctx, env.Stdin)
	if err != nil {
		return fmt.Errorf("cannot read the answer: %w", err)
	}
	if answer = strings.ToLower(strings.TrimSpace(answer)); answer != "y" && answer != "yes" {
		return errors.New("cancelled; nothing was changed")
	}
	return nil
}

// awaitAnswer is readAnswer until ctx ends. A read of the terminal cannot be interrupted, so it then ends with the process.
func awaitAnswer(ctx context.Context, r io.Reader) (string, error) {
	var answer string
	ended := make(chan error, 1)
	go func() {
		var err error
		answer, err = readAnswer(r)
		ended <- err
	}()
	select {
	case err := <-ended:
		return answer, err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// readAnswer reads a line byte by byte, so that it leaves the answer to a later question unread.
func readAnswer(r io.Reader) (string, error) {
	var line []byte
	for b := make([]byte, 1); len(line) < answerMax; line = append(line, b[0]) {
		_, err := io.ReadFull(r, b)
		if err != nil && !errors.Is(err, io.EOF) {
			return "", err
		}
		if err != nil || b[0] == '\n' {
			break
		}
	}
	return string(line), nil
}

// PrintPlan ends a command that was given --dry-run. plan has whole sentences.
func PrintPlan(env Env, plan string, asJSON bool) error {
	if asJSON {
		return WriteJSON(env.Stdout, map[string]any{"dryRun": true, "plan": plan})
	}
	fmt.Fprintf(env.Stdout, "%s\nNothing was changed.\n", PrintableExcept(plan, "\n"))
	return nil
}
