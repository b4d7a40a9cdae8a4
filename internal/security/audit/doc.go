// Package audit records logins, denials and administrative changes. It also remembers which clients keep being refused.
//
//	I1  an event is one line, whatever text a client sent
//	I2  only listed fields of a request are recorded, so that no secret is
//	I3  every successful change is recorded; other events are rate-limited, and the number left out is recorded
//	I4  it remembers a bounded number of clients, and those that come only once displace none that keeps coming
//	I5  it remembers the name of a failed login only if a user has it
//
// A nil Log records nothing.
package audit
