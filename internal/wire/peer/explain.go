package peer

import (
	"context"
	"errors"
	"io"
	"net"

	"github.com/quire-log/quire/internal/base/oserror"
)

// Explain says in an operator's words why a request to another node failed. Errors that are not the network's, such as a refused
// login or certificate, keep their text.
func Explain(err error) string {
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		return "the name " + lookup.Name + " does not resolve"
	}
	operation, ofNetwork := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, context.DeadlineExceeded) || (ofNetwork && operation.Timeout()):
		return "the request timed out"
	case oserror.Refused(err):
		return "nothing listens at its address"
	case ofNetwork && operation.Op == "dial":
		return "its address cannot be reached"
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		oserror.Reset(err) || oserror.BrokenPipe(err):
		return "it closed the connection"
	}
	return err.Error()
}
