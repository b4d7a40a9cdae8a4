package client

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// The kinds of failure that have no error code in Kafka's protocol.
var (
	ErrConfig   = errors.New("invalid client property")
	ErrArgument = errors.New("invalid argument")
	ErrJAASFile = errors.New("unreadable JAAS file")
	ErrTLS      = errors.New("the TLS handshake failed")
	ErrSetup    = errors.New("the client could not be created")
)

// An Error is a failed request, or a client that cannot be configured. errors.Is finds both its Kind and its Cause.
type Error struct {
	Kind    error  // a *kerr.Error, one of the kinds above, or the error of a connection
	Message string // empty only if a broker sent an empty message
	Cause   error  // may be nil
}

// NewError returns an Error without a cause.
func NewError(kind error, format string, args ...any) *Error {
	return &Error{Kind: kind, Message: fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string {
	text := e.Message
	if text == "" {
		text = e.Kind.Error()
	}
	if e.Cause == nil || strings.Contains(text, e.Cause.Error()) {
		return text
	}
	return strings.TrimSuffix(text, ".") + ": " + e.Cause.Error()
}

func (e *Error) Unwrap() []error {
	if e.Cause == nil {
		return []error{e.Kind}
	}
	return []error{e.Kind, e.Cause}
}

// A TimeoutError is a call that had no final answer within the API timeout, although a broker was reached.
type TimeoutError struct {
	Call  string
	After time.Duration
	Last  string // why the last attempt failed; may be empty
}

func (e *TimeoutError) Error() string {
	text := fmt.Sprintf("the request timed out after %d ms", e.After.Milliseconds())
	if e.Last != "" {
		text += ": " + e.Last
	}
	return text
}

func (e *TimeoutError) Unwrap() error { return kerr.RequestTimedOut }

// A PartialError comes with an answer that lacks some partitions. It wraps the error of the first of them.
type PartialError struct {
	Missing []TopicPartition
	First   error
}

func (e *PartialError) Error() string { return e.First.Error() }

func (e *PartialError) Unwrap() error { return e.First }

// IsPartial reports whether the answer that came with err is valid for the partitions that it has.
func IsPartial(err error) bool {
	_, partial := errors.AsType[*PartialError](err)
	return partial
}

// BrokerError returns the *Error for a code in a response, or nil for code 0. message is the broker's, and may be nil.
func BrokerError(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	return codeError(cmp.Or(kerr.TypedErrorForCode(code), kerr.UnknownServerError), message)
}

func codeError(code *kerr.Error, message *string) *Error {
	if message != nil {
		return &Error{Kind: code, Message: *message}
	}
	return &Error{Kind: code, Message: cmp.Or(errorTexts[code.Code], code.Description)}
}

// AsError returns the *Error in err, or makes one of an error of franz-go.
func AsError(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	code, ok := errors.AsType[*kerr.Error](err)
	if !ok {
		return &Error{Kind: err, Message: err.Error()}
	}
	// franz-go has no field for a broker's message. It appends the message to the text of the code.
	if _, message, ok := strings.Cut(err.Error(), code.Error()+": "); ok {
		return codeError(code, &message)
	}
	return codeError(code, nil)
}

// Is reports whether err wraps one of the codes.
func Is(err error, codes ...*kerr.Error) bool {
	return slices.ContainsFunc(codes, func(code *kerr.Error) bool { return errors.Is(err, code) })
}

// IsDenied reports whether the ACLs refused a request.
func IsDenied(err error) bool {
	return Is(err, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed,
		kerr.TransactionalIDAuthorizationFailed)
}

// Needs replaces the text of a denial by the permission that the request needs, such as "Read on topic orders".
// It returns any other error as it is.
func Needs(err error, permission string) error {
	if IsDenied(err) {
		return NewError(err, "permission denied: this needs %s (see quire acl add)", permission)
	}
	return err
}

// errorTexts are Kafka's words for errors where kerr's differ.
var errorTexts = map[int16]string{
	6: "For requests intended only for the leader, this error indicates that the broker is not the current leader. For " +
		"requests intended for any replica, this error indicates that the broker is not a replica of the topic partition.",
	9: "The replica is not available for the requested topic-partition. Produce/Fetch requests and other requests intended " +
		"only for the leader or follower return NOT_LEADER_OR_FOLLOWER if the broker is not a replica of the " +
		"topic-partition.",
	10: "The request included a message larger than the max message size the server will accept.",
	24: "The group id is invalid.",
	29: "Topic authorization failed.",
	30: "Group authorization failed.",
	47: "Producer attempted to produce with an old epoch.",
	53: "Transactional Id authorization failed.",
	59: "This exception is raised by the broker if it could not locate the producer metadata associated with the producerId " +
		"in question. This could happen if, for instance, the producer's records were deleted because their retention time " +
		"had elapsed. Once the last records of the producerId are removed, the producer's metadata is removed from the " +
		"broker, and future appends by the producer will return this exception.",
	74: "The leader epoch in the request is older than the epoch on the broker.",
	75: "The leader epoch in the request is newer than the epoch on the broker.",
	77: "Broker epoch has changed.",
	78: "The leader high watermark has not caught up from a recent leader election so the offsets cannot be guaranteed to be" +
		" monotonically increasing.",
	79:  "The group member needs to have a valid member id before actually entering a consumer group.",
	80:  "The preferred leader was not available.",
	81:  "The group has reached its maximum size.",
	83:  "Eligible topic partition leaders are not available.",
	84:  "Leader election not needed for topic partition.",
	87:  "This record has failed the validation on broker and hence will be rejected.",
	94:  "Indicates that the either the sender or recipient of a voter-only request is not one of the expected voters.",
	116: "This controller ID is not known.",
	124: "The share coordinator rejected the request because the share-group state epoch did not match.",
}
