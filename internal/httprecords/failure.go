package httprecords

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/writer"
)

// A failure is an error with its HTTP status.
type failure struct {
	status int
	text   string
	wait   time.Duration // before a retry, if that is known
	code   int           // Confluent's error_code, if it is not the status
}

func (f *failure) Error() string { return f.text }

// mayPass reports whether the same request can succeed later.
func (f *failure) mayPass() bool {
	return f.status == http.StatusTooManyRequests || f.status == http.StatusServiceUnavailable
}

func failf(status int, format string, args ...any) *failure {
	return &failure{status: status, text: fmt.Sprintf(format, args...)}
}

func badRequest(format string, args ...any) *failure {
	return failf(http.StatusBadRequest, format, args...)
}

func noTopic(name string) *failure {
	f := failf(http.StatusNotFound, "there is no topic %.250q: create it with quire topic create", name)
	f.code = codeNoTopic
	return f
}

func throttled(wait time.Duration) *failure {
	return &failure{status: http.StatusTooManyRequests, text: "your quota is used up", wait: wait}
}

// at says where in the request the cause is.
func (f *failure) at(format string, args ...any) *failure {
	located := *f
	located.text = fmt.Sprintf(format, args...) + ": " + f.text
	return &located
}

// failureOf takes an unknown error for one that may pass, since a sender that gives up loses its records.
func failureOf(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	status := http.StatusServiceUnavailable
	switch {
	case client.IsDenied(err):
		status = http.StatusForbidden
	case errors.Is(err, writer.ErrTooLarge), errors.Is(err, memory.ErrTooLarge):
		status = http.StatusRequestEntityTooLarge
	case errors.Is(err, writer.ErrPlaceUnknown):
		return failf(http.StatusUnprocessableEntity, "%v; name its partition, or the topic's partitioner", err)
	case errors.As(err, new(*writer.Refusal)), client.Is(err, kerr.InvalidTopicException, kerr.InvalidRecord):
		status = http.StatusUnprocessableEntity
	case client.Is(err, kerr.PolicyViolation):
		status = http.StatusConflict
	case errors.Is(err, memory.ErrBusy):
		status = http.StatusTooManyRequests
	}
	return failf(status, "%v", err)
}

// A failureBody is the JSON of a failure in Quire's own routes.
type failureBody struct {
	Error string `json:"error"`
	Retry bool   `json:"retry"`
	// MaybeStored means that the record was sent to its leader, which has not said what became of it.
	MaybeStored bool `json:"maybeStored,omitempty"`
}

func (f *failure) body() *failureBody { return &failureBody{Error: f.text, Retry: f.mayPass()} }

func (c *call) fail(err error) {
	switch f := failureOf(err); {
	case f.mayPass() && wantsEvents(c.r): // EventSource reconnects after the end of a stream, but never after a failing status
		c.beginEvents()
		c.sendEvents(c.w, fmt.Appendf(nil, "retry: %d\n%s", max(f.wait, time.Second).Milliseconds(), failureEvent(f)))
	case isConfluent(c.r):
		c.respond(f, f.confluentBody())
	default:
		c.respond(f, f.body())
	}
}

// respond sends values as lines of JSON, with the status of a failure unless that is nil.
func (c *call) respond(f *failure, values ...any) {
	var body []byte
	for _, v := range values {
		line, err := json.Marshal(v)
		if err != nil {
			http.Error(c.w, err.Error(), http.StatusInternalServerError)
			return
		}
		body = append(append(body, line...), '\n')
	}
	status, header := http.StatusOK, c.w.Header()
	if f != nil {
		status = f.status
	}
	if status == http.StatusUnauthorized {
		header.Set("WWW-Authenticate", `Basic realm="Quire", charset="UTF-8"`)
	} else if f != nil && f.mayPass() {
		header.Set("Retry-After", strconv.Itoa(max(int(math.Ceil(f.wait.Seconds())), 1)))
	}
	if header.Get("Content-Type") == "" {
		header.Set("Content-Type", "application/json")
	}
	header.Set("Content-Length", strconv.Itoa(len(body)))
	//nolint:errcheck // The records are stored, so the answer is sent even if memory is short.
	_, w, done, _ := httpserver.HoldResponse(c.w, c.r, c.o.Memory, c.o.Log, func() (struct{}, int) { return struct{}{}, len(body) })
	defer done()
	w.WriteHeader(status)
	c.send(w, body)
}

// send reports whether the client has taken the bytes.
func (c *call) send(w http.ResponseWriter, body []byte) bool {
	_, err := w.Write(body)
	if err != nil {
		c.o.Log.Debug("an HTTP client did not take its response", "client", c.r.RemoteAddr, "error", err)
	}
	return err == nil
}
