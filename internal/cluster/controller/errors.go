package controller

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/storage"
)

// A refusal is an error with the error code and the message that Kafka's controller returns in the same case.
type refusal struct {
	code    int16
	message string // an empty message is sent as null
}

func (r *refusal) Error() string { return r.message }

func refuse(e *kerr.Error, message string) *refusal { return &refusal{e.Code, message} }

// codeAndMessage converts the result of an operation to a Kafka error code and message.
func codeAndMessage(err error) (code int16, message *string) {
	var r *refusal
	var known *kerr.Error
	var voters *quorum.Refusal
	var invalid *config.InvalidError
	var full *storage.DiskFullError
	var failed *storage.FailedError
	switch {
	case err == nil:
		return 0, nil
	case errors.As(err, &r):
		if r.message == "" {
			return r.code, nil
		}
		return r.code, &r.message
	case errors.As(err, &invalid):
		return kerr.InvalidConfig.Code, &invalid.Message
	case errors.As(err, &full), errors.As(err, &failed):
		text := err.Error()
		return kerr.KafkaStorageError.Code, &text
	case errors.As(err, &voters):
		return voters.Code, &voters.Message
	case errors.Is(err, quorum.ErrNotLeader):
		return kerr.NotController.Code, nil
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return kerr.RequestTimedOut.Code, new(err.Error())
	case errors.As(err, &known):
		return known.Code, new(acl.Message(known))
	default:
		text := err.Error()
		return kerr.UnknownServerError.Code, &text
	}
}

// errorCode is codeAndMessage for a response that has no error message.
func errorCode(err error) int16 {
	code, _ := codeAndMessage(err)
	return code
}
