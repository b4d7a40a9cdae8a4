package javacompat

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// An Exception is a failure as Kafka's tools tell it: the class of the exception, its message, and what caused it.
type Exception struct {
	Class, Message string
	Cause          error  // nil: nothing but itself
	Blank          bool   // the message is there, and empty
	Source         string // where in an input file the cause is; Trace shows it as Jackson does
}

func Throw(class, message string) *Exception { return &Exception{Class: class, Message: message} }

// CausedBy returns e with its cause.
func (e *Exception) CausedBy(cause error) *Exception {
	e.Cause = cause
	return e
}

// At returns e with its Source.
func (e *Exception) At(source string) *Exception {
	e.Source = source
	return e
}

// Unwrap returns the cause.
func (e *Exception) Unwrap() error { return e.Cause }

// Trace is what is left of a stack trace without its frames: the exception and its causes.
func (e *Exception) Trace() string {
	text := e.Error()
	if e.Source != "" {
		text += "\n at [Source: " + e.Source + "]"
	}
	if e.Cause != nil {
		text += "\nCaused by: " + AsException(e.Cause).Trace()
	}
	return text
}

const (
	KafkaErrors     = "org.apache.kafka.common.errors."
	KafkaException  = "org.apache.kafka.common.KafkaException"
	ConfigException = "org.apache.kafka.common.config.ConfigException"
	IllegalArgument = "java.lang.IllegalArgumentException"
	NumberFormat    = "java.lang.NumberFormatException"
)

// Error is what Java's toString prints.
func (e *Exception) Error() string {
	if e.Message == "" && !e.Blank {
		return e.Class
	}
	return e.Class + ": " + e.Message
}

// Text is what Java's getMessage gives.
func (e *Exception) Text() string {
	if e.Message == "" && !e.Blank {
		return "null"
	}
	return e.Message
}

// AsException returns any error as a Exception.
func AsException(err error) *Exception {
	if e, ok := errors.AsType[*Exception](err); ok {
		return e
	}
	if e, ok := errors.AsType[interface {
		error
		Java() *Exception
	}](err); ok {
		return e.Java()
	}
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		// Where a broker said more than its code, franz-go puts that behind the code's own text.
		if _, message, ok := strings.Cut(err.Error(), e.Error()+": "); ok {
			return BrokerError(e.Code, &message)
		}
		return BrokerError(e.Code, nil)
	}
	return Throw(KafkaException, err.Error())
}

// BrokerError returns the exception for an error code of the protocol, with the broker's own words if it sent any;
// nil for code 0.
func BrokerError(code int16, message *string) *Exception {
	if code == 0 {
		return nil
	}
	e := kerr.TypedErrorForCode(code)
	if e == nil {
		e = kerr.UnknownServerError
	}
	text := errorTexts[e.Code]
	if text == "" {
		text = e.Description
	}
	if message != nil {
		text = *message
	}
	return &Exception{Class: ErrorClass(e), Message: text, Blank: message != nil && text == ""}
}

// ErrorCode is the code whose exception e is; UNKNOWN_SERVER_ERROR if it is none's.
func ErrorCode(e *Exception) int16 {
	for code := int16(1); code < errorCodesEnd; code++ {
		if k := kerr.TypedErrorForCode(code); k != nil && ErrorClass(k) == e.Class {
			return code
		}
	}
	return kerr.UnknownServerError.Code
}

// errorCodesEnd is beyond the codes that Kafka has.
const errorCodesEnd = 200

// ErrorClass derives a class from an error's name: TOPIC_DELETION_DISABLED is thrown as TopicDeletionDisabledException.
func ErrorClass(e *kerr.Error) string {
	if e.Code == kerr.InvalidRecord.Code {
		return "org.apache.kafka.common.InvalidRecordException"
	}
	if class, ok := errorClasses[e.Code]; ok {
		return KafkaErrors + class
	}
	var class strings.Builder
	for word := range strings.SplitSeq(e.Message, "_") {
		class.WriteString(word[:1] + strings.ToLower(word[1:]))
	}
	return KafkaErrors + class.String() + "Exception"
}

// errorClasses are the classes whose names do not follow from the errors'.
var errorClasses = map[int16]string{
	-1:  "UnknownServerException",
	2:   "CorruptRecordException",
	6:   "NotLeaderOrFollowerException",
	7:   "TimeoutException",
	10:  "RecordTooLargeException",
	11:  "ControllerMovedException",
	12:  "OffsetMetadataTooLarge",
	13:  "NetworkException",
	17:  "InvalidTopicException",
	18:  "RecordBatchTooLargeException",
	29:  "TopicAuthorizationException",
	30:  "GroupAuthorizationException",
	31:  "ClusterAuthorizationException",
	36:  "TopicExistsException",
	40:  "InvalidConfigurationException",
	45:  "OutOfOrderSequenceException",
	46:  "DuplicateSequenceException",
	49:  "InvalidPidMappingException",
	50:  "InvalidTxnTimeoutException",
	53:  "TransactionalIdAuthorizationException",
	56:  "KafkaStorageException",
	58:  "SaslAuthenticationException",
	61:  "DelegationTokenDisabledException",
	64:  "UnsupportedByAuthenticationException",
	65:  "DelegationTokenAuthorizationException",
	68:  "GroupNotEmptyException",
	97:  "PrincipalDeserializationException",
	106: "FetchSessionTopicIdException",
	128: "InvalidRegularExpression",
}

// errorTexts are Kafka's words for errors where kerr's differ.
var errorTexts = map[int16]string{
	6:   "For requests intended only for the leader, this error indicates that the broker is not the current leader. For requests intended for any replica, this error indicates that the broker is not a replica of the topic partition.",
	9:   "The replica is not available for the requested topic-partition. Produce/Fetch requests and other requests intended only for the leader or follower return NOT_LEADER_OR_FOLLOWER if the broker is not a replica of the topic-partition.",
	10:  "The request included a message larger than the max message size the server will accept.",
	24:  "The group id is invalid.",
	29:  "Topic authorization failed.",
	30:  "Group authorization failed.",
	47:  "Producer attempted to produce with an old epoch.",
	53:  "Transactional Id authorization failed.",
	59:  "This exception is raised by the broker if it could not locate the producer metadata associated with the producerId in question. This could happen if, for instance, the producer's records were deleted because their retention time had elapsed. Once the last records of the producerId are removed, the producer's metadata is removed from the broker, and future appends by the producer will return this exception.",
	74:  "The leader epoch in the request is older than the epoch on the broker.",
	75:  "The leader epoch in the request is newer than the epoch on the broker.",
	77:  "Broker epoch has changed.",
	78:  "The leader high watermark has not caught up from a recent leader election so the offsets cannot be guaranteed to be monotonically increasing.",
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

// LogLine writes a line as Kafka's tools log it, with the exception that it is about.
func LogLine(w io.Writer, level, message, logger string, err *Exception) {
	fmt.Fprintf(w, "[%s] %s %s (%s)\n", time.Now().Format("2006-01-02 15:04:05,000"), level, message, logger)
	if err != nil {
		fmt.Fprintln(w, err.Trace())
	}
}

// BrokerErrorOrNil is BrokerError as an error, whose nil is nil.
func BrokerErrorOrNil(code int16, message *string) error {
	if e := BrokerError(code, message); e != nil {
		return e
	}
	return nil
}

// RuntimeException is how Java's lambdas let pass what they must not throw.
func RuntimeException(err error) error {
	return Throw("java.lang.RuntimeException", AsException(err).Error()).CausedBy(err)
}

// ExecutionException is how Java's futures wrap what went wrong.
func ExecutionException(err error) *Exception {
	return Throw("java.util.concurrent.ExecutionException", AsException(err).Error()).CausedBy(err)
}

// OrNil keeps a nil *Exception from becoming an error that is not nil.
func (e *Exception) OrNil() error {
	if e == nil {
		return nil
	}
	return e
}
