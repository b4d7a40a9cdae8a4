package oauth

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// parseKeys returns the public signing keys of a JWKS. As RFC 7517 says, keys that cannot be read are ignored.
func parseKeys(body []byte) (keys []jose.JSONWebKey, err error) {
	var set struct{ Keys []json.RawMessage }
	if json.Unmarshal(body, &set) != nil || set.Keys == nil {
		return nil, errors.New("the response is not a JSON Web Key Set")
	}
	for _, text := range set.Keys {
		if key, err := parseKey(text); err == nil && key.IsPublic() && key.Use != "enc" {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// coordinateBytes is the size of a coordinate on each curve.
var coordinateBytes = map[string]int{"P-256": 32, "P-384": 48, "P-521": 66}

// parseKey leaves out the certificate fields, which providers encode in many ways. Like Kafka, it does not bind a key to its alg.
func parseKey(text []byte) (key jose.JSONWebKey, err error) {
	var fields struct {
		Kty string  `json:"kty"`
		Kid string  `json:"kid"`
		Use string  `json:"use"`
		Crv string  `json:"crv"`
		N   keyPart `json:"n,omitempty"`
		E   keyPart `json:"e,omitempty"`
		X   keyPart `json:"x,omitempty"`
		Y   keyPart `json:"y,omitempty"`
	}
	if err := json.Unmarshal(text, &fields); err != nil {
		return key, err
	}
	if size, ok := coordinateBytes[fields.Crv]; ok {
		fields.X, fields.Y = fields.X.resized(size), fields.Y.resized(size)
	}
	if text, err = json.Marshal(fields); err == nil {
		err = key.UnmarshalJSON(text)
	}
	return key, err
}

// A keyPart is a number in base64. As in Kafka, it may have padding or the standard alphabet.
type keyPart []byte

func (p *keyPart) UnmarshalText(text []byte) (err error) {
	*p, err = base64.RawURLEncoding.DecodeString(strings.NewReplacer("=", "", "+", "-", "/", "_").Replace(string(text)))
	return err
}

func (p keyPart) MarshalText() ([]byte, error) {
	return base64.RawURLEncoding.AppendEncode(nil, p), nil
}

// resized adds or removes leading zeros.
func (p keyPart) resized(size int) keyPart {
	digits := bytes.TrimLeft(p, "\x00")
	return append(make(keyPart, max(0, size-len(digits))), digits...)
}
