package auth

import (
	"crypto/pbkdf2"
	"encoding/base64"
	"time"
)

// A Token is a delegation token as SCRAM needs it. The client's user name is its id, and the password its HMAC in base64.
type Token struct {
	Owner   string // a user name
	HMAC    []byte
	Expires time.Time
}

// TokenHMAC derives a token's secret from delegation.token.secret.key, as Kafka does. The secret is stored nowhere.
func TokenHMAC(secretKey, id string) []byte { return ScramSHA512.mac([]byte(secretKey), id) }

// useToken replaces the keys of the placeholder credential with those of the token, if it exists.
func (e *scramExchange) useToken() bool {
	if e.scram.Tokens == nil {
		return false
	}
	token, found := e.scram.Tokens(e.first.user)
	if !found {
		return false
	}
	h, c := e.scram.hash, &e.credential
	salted, err := pbkdf2.Key(h.New, base64.StdEncoding.EncodeToString(token.HMAC), c.Salt, int(c.Iterations), h.Size)
	c.StoredKey, c.ServerKey = h.Keys(salted)
	return err == nil
}

// checkToken looks the token up again, since it may have been revoked during the exchange.
func (e *scramExchange) checkToken(proven bool) (reason string) {
	if !proven {
		return "unknown delegation token or wrong HMAC"
	}
	var valid bool
	if e.token, valid = e.validToken(); !valid {
		return "the delegation token has expired"
	}
	return ""
}

func (e *scramExchange) validToken() (_ Token, valid bool) {
	token, found := e.scram.Tokens(e.first.user)
	return token, found && time.Now().Before(token.Expires)
}
