package oauth

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Without callback handlers Kafka makes and accepts unsigned tokens, for development.

// decodePart returns the header (0) or the payload (1) of a JWT without verifying it, or nil.
func decodePart(token string, i int) []byte {
	if parts := strings.SplitN(token, ".", 4); len(parts) == 3 {
		if b, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(parts[i], "=")); err == nil {
			return b
		}
	}
	return nil
}

func unsecuredPayload(token string) ([]byte, error) {
	var header struct{ Alg string }
	if json.Unmarshal(decodePart(token, 0), &header) != nil || header.Alg != "none" || !strings.HasSuffix(token, ".") {
		return nil, errors.New("the listener has no JWKS endpoint, and the token is not an unsecured JWT")
	}
	return decodePart(token, 1), nil
}

func checkScopes(claim any, required []string) error {
	granted, isList := claim.([]any)
	if !isList {
		granted = []any{claim}
	}
	for _, scope := range required {
		if !slices.Contains(granted, any(scope)) {
			return fmt.Errorf("the token lacks the scope %s", scope)
		}
	}
	return nil
}

func (s *settings) unsecuredTokens() source {
	fixed := map[string]any{}
	for name, value := range withPrefix(s.jaas, "unsecuredLoginStringClaim_") {
		fixed[name] = value
	}
	for name, value := range withPrefix(s.jaas, "unsecuredLoginNumberClaim_") {
		fixed[name] = json.Number(value)
	}
	for name, value := range withPrefix(s.jaas, "unsecuredLoginListClaim_") {
		if value != "" { // the first character is the delimiter
			fixed[name] = strings.Split(value[1:], value[:1])
		}
	}
	if subject := cmp.Or(s.jaas["unsecuredLoginPrincipalClaimName"], "sub"); fixed[subject] == nil {
		s.fail("OAUTHBEARER needs %stoken.endpoint.url, or the JAAS option unsecuredLoginStringClaim_%s", keyPrefix, subject)
	}
	lifetime := s.jaasDuration("unsecuredLoginLifetimeSeconds", 3600, time.Second)
	return func() (string, error) {
		claims := maps.Clone(fixed)
		claims["iat"], claims["exp"] = time.Now().Unix(), time.Now().Add(lifetime).Unix()
		payload, err := json.Marshal(claims)
		encode := base64.RawURLEncoding.EncodeToString
		return encode([]byte(`{"alg":"none"}`)) + "." + encode(payload) + ".", err
	}
}
