// Package audit records logins, denials and administrative changes.
//
//	I1  an event is one line, whatever text a client sent
//	I2  only listed fields of a request are recorded, so that no secret is
//	I3  every successful change is recorded; other events are rate-limited, and the number left out is recorded
//
// A nil Log records nothing.
package audit
