package oauth

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/security/keystore"
)

// assertions returns the JWTs by which a client proves its identity to the token endpoint (RFC 7523).
// Files are read each time, so they may be replaced.
func (s *settings) assertions() source {
	if file := s.get("sasl.oauthbearer.assertion.file"); file != "" {
		return func() (string, error) {
			b, err := textfile.Read(file)
			return strings.TrimSpace(string(b)), err
		}
	}
	if s.get("sasl.oauthbearer.assertion.private.key.file") == "" {
		s.fail("set %[1]sassertion.file or %[1]sassertion.private.key.file", keyPrefix)
	}
	lifetime, backdate := s.duration("sasl.oauthbearer.assertion.claim.exp.seconds", 300, time.Second), s.duration("sasl.oauthbearer.assertion.claim.nbf.seconds", 60, time.Second)
	return func() (string, error) {
		header, claims, err := s.assertionTemplate()
		if err != nil {
			return "", err
		}
		now := time.Now()
		claims["iat"], claims["exp"], claims["nbf"] = now.Unix(), now.Add(lifetime).Unix(), now.Add(-backdate).Unix()
		if strings.EqualFold(s.get("sasl.oauthbearer.assertion.claim.jti.include"), "true") {
			claims["jti"] = rand.Text()
		}
		signer, err := s.assertionSigner(header)
		if err != nil {
			return "", err
		}
		return jwt.Signed(signer).Claims(claims).Serialize()
	}
}

func (s *settings) assertionTemplate() (header map[jose.HeaderKey]any, claims map[string]any, err error) {
	claims = map[string]any{}
	for name, key := range map[string]string{
		"aud": "sasl.oauthbearer.assertion.claim.aud", "iss": "sasl.oauthbearer.assertion.claim.iss", "sub": "sasl.oauthbearer.assertion.claim.sub",
	} {
		if value := s.get(key); value != "" {
			claims[name] = value
		}
	}
	var template struct {
		Header  map[jose.HeaderKey]any
		Payload map[string]any
	}
	if file := s.get("sasl.oauthbearer.assertion.template.file"); file != "" {
		b, err := textfile.Read(file)
		if err != nil {
			return nil, nil, err
		}
		if err := json.Unmarshal(b, &template); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", file, err)
		}
	}
	maps.Copy(claims, template.Payload)
	delete(template.Header, "alg")
	return template.Header, claims, nil
}

func (s *settings) assertionSigner(header map[jose.HeaderKey]any) (jose.Signer, error) {
	file := s.get("sasl.oauthbearer.assertion.private.key.file")
	b, err := keystore.ReadFile(file)
	if err != nil {
		return nil, err
	}
	key, err := keystore.PEMKey(b, s.get("sasl.oauthbearer.assertion.private.key.passphrase"))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	algorithm := jose.SignatureAlgorithm(strings.ToUpper(cmp.Or(s.get("sasl.oauthbearer.assertion.algorithm"), "RS256")))
	return jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, (&jose.SignerOptions{ExtraHeaders: header}).WithType("JWT"))
}
