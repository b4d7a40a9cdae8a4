package client

import (
	"errors"
	"regexp"
	"strings"

	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/javacompat"
)

var callTimeout = regexp.MustCompile(`Call\(callName=\w+\) timed out`)

// Plain words an error of this package for quire's own commands: with its causes, and without names of exceptions.
// The result wraps err. Plain(nil) is nil.
func Plain(err error) error {
	e, ok := err.(*javacompat.Exception)
	if !ok {
		return err
	}
	text := command.PlainText(e)
	if e.Message == "" {
		text = strings.TrimSuffix(e.Class[strings.LastIndex(e.Class, ".")+1:], "Exception")
	}
	if e.Cause != nil {
		if cause := Plain(e.Cause).Error(); !strings.Contains(text, cause) {
			text = strings.TrimSuffix(text, ".") + ": " + cause
		}
	}
	return plainError{errors.New(callTimeout.ReplaceAllString(text, "the request timed out")), err}
}

type plainError struct {
	error
	cause error
}

func (e plainError) Unwrap() error { return e.cause }
