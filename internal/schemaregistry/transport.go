package schemaregistry

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/wire/calls"
)

// StatusOff is the HTTP status with which a broker without schema.registry.listener answers a command.
const StatusOff = http.StatusNotImplemented

// A Transport lets an HTTP client of the API reach the registry without its listener. The scheme and host of a URL are ignored.
type Transport func(context.Context, Request) (Response, error)

// RoundTrip implements http.RoundTripper.
func (t Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	request := Request{Method: req.Method, URL: req.URL.RequestURI()}
	if req.Body != nil {
		var err error
		request.Body, err = io.ReadAll(req.Body)
		if err = errors.Join(err, req.Body.Close()); err != nil {
			return nil, err
		}
	}
	response, err := t(req.Context(), request)
	if err != nil {
		return nil, err
	}
	return &http.Response{
		StatusCode: response.Status, Header: http.Header{"Content-Type": {mediaType}}, Request: req,
		Body: io.NopCloser(bytes.NewReader(response.Body)), ContentLength: int64(len(response.Body)),
	}, nil
}

// OverKafka returns the Transport of a command. It sends each request over a Kafka connection, and so needs no address, certificate
// or login of its own.
func OverKafka(broker kmsg.Requestor) Transport {
	return func(ctx context.Context, request Request) (Response, error) {
		return responseOf(calls.SendAsClient(ctx, broker, request.call()))
	}
}
