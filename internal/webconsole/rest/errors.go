package rest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/inspect"
	"github.com/quire-log/quire/internal/wire"
)

type statusError struct {
	status  int
	Message string `json:"error"`
	Code    string `json:"code,omitempty"` // Kafka's name of the error
	// Unanswered means that the result of the request is unknown, so a change may have been made.
	Unanswered bool `json:"unanswered,omitempty"`
	// Plan is the new proposal, if the confirmed one does not cover the change.
	Plan json.RawMessage `json:"plan,omitempty"`
}

func (e *statusError) Error() string { return e.Message }

// Errorf returns an error with an HTTP status.
func Errorf(status int, format string, a ...any) error {
	return &statusError{status: status, Message: fmt.Sprintf(format, a...)}
}

func badRequest(format string, a ...any) error { return Errorf(http.StatusBadRequest, format, a...) }
func notFound(format string, a ...any) error   { return Errorf(http.StatusNotFound, format, a...) }
func conflict(format string, a ...any) error   { return Errorf(http.StatusConflict, format, a...) }
func unavailable(format string, a ...any) error {
	return Errorf(http.StatusServiceUnavailable, format, a...)
}

// unanswered returns the error of a request whose result is unknown.
func unanswered(format string, a ...any) *statusError {
	return &statusError{status: http.StatusServiceUnavailable, Message: fmt.Sprintf(format, a...), Unanswered: true}
}

// Encode returns the response for an error.
func Encode(err error) (status int, body []byte) {
	e := &statusError{status: http.StatusInternalServerError, Message: err.Error(), Unanswered: errors.Is(err, context.DeadlineExceeded)}
	if known, ok := errors.AsType[*statusError](err); ok {
		e.status, e.Code, e.Unanswered, e.Plan = known.status, known.Code, known.Unanswered, known.Plan
	} else if _, ok := errors.AsType[*storage.OutOfRangeError](err); ok || errors.Is(err, inspect.ErrOnlyRemote) {
		e.status = http.StatusNotFound
	} else if errors.Is(err, wire.ErrLongString) {
		e.status = http.StatusBadRequest
	} else if errors.Is(err, memory.ErrTooLarge) {
		e.status = http.StatusRequestEntityTooLarge
	} else if errors.Is(err, memory.ErrBusy) {
		e.status = http.StatusServiceUnavailable
	} else if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, storage.ErrCleaningAborted) || errors.As(err, new(*storage.RemoteError)) {
		e.status = http.StatusServiceUnavailable
	}
	if err == context.DeadlineExceeded {
		e.Message = "the cluster did not answer in time: see the overview for what is down"
	}
	body, _ = json.Marshal(e) // strings always encode
	return e.status, body
}

// kafkaError converts the error of a Kafka response. It returns nil for code 0.
func kafkaError(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	k := kerr.TypedErrorForCode(code)
	e := &statusError{status: http.StatusBadRequest, Message: k.Description, Code: k.Message}
	if message != nil && *message != "" {
		e.Message = *message
	}
	switch k {
	case kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed:
		e.status, e.Message = http.StatusForbidden, strings.TrimSuffix(e.Message, ".")+": ask an administrator for the permission"
	case kerr.SecurityDisabled:
		e.status, e.Message = http.StatusConflict, manage.NoAuthorizer
	case kerr.NonEmptyGroup:
		e.status, e.Message = http.StatusConflict, "the group has members: stop them first"
	case kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.GroupIDNotFound, kerr.OffsetOutOfRange:
		e.status = http.StatusNotFound
	case kerr.TopicAlreadyExists, kerr.UnknownMemberID:
		e.status = http.StatusConflict
	case kerr.RequestTimedOut, kerr.NetworkException, kerr.NotEnoughReplicasAfterAppend:
		e.status, e.Unanswered = http.StatusServiceUnavailable, true
	default:
		if k.Retriable {
			e.status, e.Message = http.StatusServiceUnavailable, strings.TrimSuffix(e.Message, ".")+": try again"
		}
	}
	return e
}
