package coordinator

import (
	"context"
	"errors"
	"os"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// A coordinatorError is a replication or storage error, together with the error code that clients get for it.
type coordinatorError struct {
	code *kerr.Error
	err  error
}

func (e *coordinatorError) Error() string   { return e.code.Message + ": " + e.err.Error() }
func (e *coordinatorError) Unwrap() []error { return []error{e.code, e.err} }

// coordinatorCode returns the Kafka error in err's chain, or UNKNOWN_SERVER_ERROR.
func coordinatorCode(err error) *kerr.Error {
	var k *kerr.Error
	if errors.As(err, &k) {
		return k
	}
	return kerr.UnknownServerError
}

// appendError gives a failed append the code that Kafka's coordinators use, which tells a client whether and where to retry.
func appendError(err error) error {
	code := kerr.UnknownServerError
	switch {
	case is[*replica.NotEnoughReplicasError](err), errors.Is(err, context.DeadlineExceeded):
		code = kerr.CoordinatorNotAvailable
	case is[*replica.NotLeaderError](err), is[*replica.EpochError](err), is[*replica.OfflineError](err),
		is[*storage.DiskFullError](err), is[*storage.FailedError](err), is[*storage.CorruptError](err),
		errors.Is(err, os.ErrClosed), errors.Is(err, context.Canceled):
		code = kerr.NotCoordinator
	}
	return &coordinatorError{code, err}
}

func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// codeOr returns the code of the runtime's error if there is one, and else the state machine's.
func codeOr(code int16, err *kerr.Error) int16 {
	if err != nil {
		return err.Code
	}
	return code
}
