package auth

import (
	"crypto/sha256"
	"crypto/subtle"
	"strings"
	"unicode/utf8"
)

// Plain is the mechanism PLAIN of RFC 4616: the password itself is sent, in the one token that there is.
//
//	+---------+-----+------+-----+----------+   authzid  whom to act as: nobody, or the user itself
//	| authzid | NUL | user | NUL | password |
//	+---------+-----+------+-----+----------+   The answer is empty.
type Plain struct {
	users map[string][sha256.Size]byte // digests of passwords, so that comparing them takes the same time for any two
}

const plainName = "PLAIN"

// NewPlain makes a PLAIN that knows users by their passwords.
func NewPlain(users map[string]string) *Plain {
	p := &Plain{users: make(map[string][sha256.Size]byte, len(users))}
	for user, password := range users {
		p.users[user] = sha256.Sum256([]byte(password))
	}
	return p
}

func (*Plain) Name() string      { return plainName }
func (p *Plain) Begin() Exchange { return &plainExchange{plain: p} }

// Verify reports whether password is the user's.
func (p *Plain) Verify(user, password string) bool {
	digest := sha256.Sum256([]byte(password))
	want, known := p.users[user] // zeros for an unknown user, which are compared all the same. keeps I2
	return subtle.ConstantTimeCompare(digest[:], want[:]) == 1 && known
}

type plainExchange struct {
	plain  *Plain
	over   bool
	result Result
}

func (e *plainExchange) Result() Result { return e.result }

func (e *plainExchange) Step(token []byte) (answer []byte, done bool, err error) {
	if e.over {
		return nil, false, Refuse(plainName, reasonOver)
	}
	e.over = true
	parts := strings.Split(string(token), "\x00")
	switch {
	case !utf8.Valid(token):
		return nil, false, Refuse(plainName, "the token is not UTF-8")
	case len(parts) != 3:
		return nil, false, Refuse(plainName, "the PLAIN message does not have three fields")
	case parts[1] == "":
		return nil, false, Refuse(plainName, "the user name is empty")
	case parts[2] == "":
		return nil, false, Refuse(plainName, "the password is empty")
	}
	authzid, user := parts[0], parts[1]
	e.result.Claimed = user
	if !e.plain.Verify(user, parts[2]) {
		return nil, false, &Failure{"Authentication failed: Invalid username or password", "PLAIN: wrong user or password"}
	}
	if authzid != "" && authzid != user {
		return nil, false, &Failure{"Authentication failed: Client requested an authorization id that is different from username",
			"PLAIN: the authorization id differs from the user name"}
	}
	e.result.Principal = User(user)
	return []byte{}, true, nil
}
