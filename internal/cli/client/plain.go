package client

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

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

// Is reports whether a broker's error is among the causes of err.
func Is(err error, codes ...*kerr.Error) bool {
	for ; err != nil; err = errors.Unwrap(err) {
		class := javacompat.AsException(err).Class
		if slices.ContainsFunc(codes, func(k *kerr.Error) bool { return class == javacompat.ErrorClass(k) }) {
			return true
		}
	}
	return false
}

// IsDenied reports whether the ACLs refused a request.
func IsDenied(err error) bool {
	return Is(err, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed)
}

// Needs is Plain, but a denial names the permission that the request needs, such as "Read on topic orders".
func Needs(err error, permission string) error {
	if IsDenied(err) {
		return plainError{errors.New("permission denied: this needs " + permission + " (see quire acl add)"), err}
	}
	return Plain(err)
}

type plainError struct {
	error
	cause error
}

func (e plainError) Unwrap() error { return e.cause }
