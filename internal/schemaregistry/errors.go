package schemaregistry

import (
	"fmt"
	"net/http"
)

// Confluent's error codes. The first three digits are the HTTP status.
const (
	codeForbidden          = 40301
	codeNoSubject          = 40401
	codeNoVersion          = 40402
	codeNoSchema           = 40403
	codeSubjectDeleted     = 40404
	codeSubjectNotDeleted  = 40405
	codeVersionDeleted     = 40406
	codeVersionNotDeleted  = 40407
	codeNoConfig           = 40408
	codeNoMode             = 40409
	codeIncompatible       = 40901
	codeInvalidSchema      = 42201
	codeInvalidVersion     = 42202
	codeInvalidLevel       = 42203
	codeInvalidMode        = 42204
	codeNotPermitted       = 42205
	codeReferenced         = 42206
	codeInvalidSubject     = 42208
	codeTooLarge           = 42209
	codeContextNotEmpty    = 42211
	codeStoreFailed        = 50001
	codeOutcomeUnknown     = 50002
	codeStoreUnavailable   = 50301
	codeLeadershipIsMoving = 50302 // only between nodes; nothing was written
)

// An Error is the body of a response that is no success.
type Error struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`

	problems []problem // of an incompatible schema
}

func (e *Error) Error() string { return e.Message }

func (e *Error) status() int {
	if e.Code > 999 {
		return e.Code / 100
	}
	return e.Code
}

func errorf(code int, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func noSubject(name string) error { return errorf(codeNoSubject, "Subject '%s' not found.", name) }

func noVersion(number int32) error { return errorf(codeNoVersion, "Version %d not found.", number) }

func invalidSchema(err error) error { return errorf(codeInvalidSchema, "Invalid schema: %v", err) }

// unsupported refuses a feature of Confluent's registry.
func unsupported(feature string) error {
	return errorf(http.StatusUnprocessableEntity, "Quire's schema registry does not support %s", feature)
}
