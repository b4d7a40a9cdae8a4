package auth

import (
	"time"
)

// A Mechanism is a way to log in.
type Mechanism interface {
	Name() string // as SASL has it: PLAIN, SCRAM-SHA-256
	Begin() Exchange
}

// An Exchange is one client's attempt to log in. It belongs to one goroutine.
type Exchange interface {
	// Step takes the client's next token, of which nothing is kept, and returns the answer to it. done: the client is logged in.
	// An error is a *Failure, and final. An answer beside it is an error challenge, which the client gets before the failure.
	Step(token []byte) (answer []byte, done bool, err error)
	Result() Result
}

// A Revocable is an Exchange whose credential can change while the node runs.
type Revocable interface {
	// Revoked reports whether the credential that was proven has been deleted or replaced since.
	Revoked() bool
}

// A Withdrawable is an Exchange whose success can be taken back, which closes its connection.
type Withdrawable interface {
	// Withdrawn reports whether the user or the token that has logged in no longer exists. A new password withdraws nothing.
	// After the success, any goroutine may call it.
	Withdrawn() bool
}

// A Result is what an Exchange has found so far.
type Result struct {
	Claimed   string    // the unproven name that the client gave, for the audit log
	Principal Principal // zero until the client is logged in
	Expires   time.Time // of the credential; zero: never
	Password  PasswordID
}

// A Failure is an attempt that failed.
type Failure struct {
	Message string // what the client is told: of one mechanism's wrong names and wrong passwords the same
	Reason  string // what was wrong, for the log; it holds no secret
}

func (f *Failure) Error() string { return f.Reason }

// Refuse returns a failure that tells the client nothing of its reason.
func Refuse(mechanism, reason string) *Failure {
	return &Failure{invalidCredentials(mechanism), mechanism + ": " + reason}
}

// invalidCredentials is what Kafka's clients are told by all mechanisms but PLAIN, which has words of its own.
func invalidCredentials(mechanism string) string {
	return "Authentication failed during authentication due to invalid credentials with SASL mechanism " + mechanism
}

const reasonOver = "a token after the end of the exchange"
