package oauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/json"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/quire-log/quire/internal/security/auth"
)

// A Server is the mechanism of one listener.
type Server struct {
	keys      *keySet // nil: Kafka's unsecured mode
	naming    Naming
	skew      time.Duration
	issuer    string
	audiences []string
	// issuerKey and audienceKey name the settings of these two, for errors.
	issuerKey, audienceKey string
	// anyAudience means that the expected audience is left out on purpose.
	anyAudience bool
	scopeClaim  string
	scopes      []string // required
}

// NewServer reads a listener's sasl.* properties and its JAAS options, which are nil if there is no JAAS configuration.
func NewServer(properties, jaas map[string]string) (*Server, error) {
	const unsecured = "internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"
	s := &settings{properties: properties, jaas: jaas}
	s.class("sasl.oauthbearer.jwt.validator.class", "DefaultJwtValidator", "BrokerJwtValidator")
	handler := s.class("sasl.server.callback.handler.class", "OAuthBearerValidatorCallbackHandler", unsecured)
	var server Server
	if handler == unsecured || handler == "" && s.get("sasl.oauthbearer.jwks.endpoint.url") == "" && jaas != nil {
		server = Server{
			// Anybody can make an unsigned token, so it gives no groups. keeps I5
			naming: Naming{
				UserClaim: cmp.Or(jaas["unsecuredValidatorPrincipalClaimName"], "sub"), UserPrefix: s.get(UserPrefixKey), unsigned: true,
			},
			skew:       s.jaasDuration("unsecuredValidatorAllowableClockSkewMs", 0, time.Millisecond),
			scopeClaim: cmp.Or(jaas["unsecuredValidatorScopeClaimName"], "scope"),
			scopes:     strings.Fields(jaas["unsecuredValidatorRequiredScope"]),
		}
		return &server, s.err
	}
	server = Server{
		keys: newKeySet(s), naming: s.naming(), skew: s.clockSkew(), issuer: s.get("sasl.oauthbearer.expected.issuer"),
		issuerKey: keyPrefix + "expected.issuer", audienceKey: keyPrefix + "expected.audience",
	}
	for audience := range strings.SplitSeq(s.get("sasl.oauthbearer.expected.audience"), ",") {
		if audience = strings.TrimSpace(audience); audience != "" {
			server.audiences = append(server.audiences, audience)
		}
	}
	server.anyAudience = strings.EqualFold(s.get("sasl.oauthbearer.allow.unverified.audience"), "true") && server.audiences == nil
	return &server, s.err
}

func (s *settings) clockSkew() time.Duration {
	return s.duration("sasl.oauthbearer.clock.skew.seconds", 30, time.Second)
}

// Run keeps the signing keys up to date until ctx ends.
func (s *Server) Run(ctx context.Context, log *slog.Logger) {
	if s.keys == nil {
		log.Warn("OAUTHBEARER accepts unsigned tokens, so anybody can log in as any user: set sasl.oauthbearer.jwks.endpoint.url")
		return
	}
	if s.audiences == nil && !s.anyAudience {
		log.Warn("OAUTHBEARER refuses every token that has an audience: set sasl.oauthbearer.expected.audience")
	}
	s.keys.run(ctx, log)
}

func (*Server) Name() string           { return Name }
func (s *Server) Begin() auth.Exchange { return &exchange{server: s} }

// ChecksSignatures is false for Kafka's default validator, which takes unsigned tokens.
func (s *Server) ChecksSignatures() bool { return s.keys != nil }

// In returns a server with the same keys that knows the other users of a cluster.
func (s *Server) In(c Cluster) *Server {
	joined := *s
	joined.naming.cluster = c
	return &joined
}

// expiryYearMax tells a time in milliseconds, with which a token would never expire.
const expiryYearMax = 9999

// validate returns a token's claims, as far as they are known, and its expiry.
func (s *Server) validate(token string) (all claims, expires time.Time, err error) {
	var payload []byte
	if s.keys != nil {
		payload, err = s.keys.verify(token)
	} else {
		payload, err = unsecuredPayload(token)
	}
	if err != nil {
		return nil, expires, err
	}
	var standard jwt.Claims
	if json.Unmarshal(payload, &standard) != nil || json.Unmarshal(payload, &all) != nil {
		return nil, expires, errors.New("the token's claims are malformed")
	}
	switch now := time.Now(); {
	case standard.Expiry == nil:
		err = errors.New("the token has no exp claim")
	case standard.Expiry.Time().Year() > expiryYearMax:
		err = errors.New("the token's exp claim is not a time in seconds")
	case !now.Add(-s.skew).Before(standard.Expiry.Time()):
		err = errors.New("the token has expired")
	case now.Add(s.skew).Before(standard.NotBefore.Time()):
		err = errors.New("the token is not valid yet")
	case s.keys == nil:
		err = checkScopes(all[s.scopeClaim], s.scopes)
	case standard.IssuedAt == nil:
		err = errors.New("the token has no iat claim")
	case s.issuer != "" && standard.Issuer != s.issuer:
		err = fmt.Errorf("the token's issuer %q is not %s", standard.Issuer, s.issuerKey)
	case !s.anyAudience && len(s.audiences)+len(standard.Audience) > 0 && !slices.ContainsFunc(s.audiences, standard.Audience.Contains):
		err = fmt.Errorf("the token's audience %q is not in %s", standard.Audience, s.audienceKey)
	}
	expires = standard.Expiry.Time()
	if time.Until(expires) <= 0 { // accepted for the clock skew, so the session must last as long
		expires = expires.Add(s.skew)
	}
	return all, expires, err
}

type exchange struct {
	server *Server
	over   bool
	result auth.Result
}

func (e *exchange) Result() auth.Result { return e.result }

// Withdrawn reports whether a local user has got the account's name since the login. keeps I6
func (e *exchange) Withdrawn() bool {
	_, err := e.server.naming.Admit(e.result.Principal)
	return err != nil
}

func (e *exchange) Step(message []byte) (answer []byte, done bool, err error) {
	authzid, token, ok := parseMessage(string(message))
	ok, e.over = ok && !e.over, true
	if !ok {
		return nil, false, auth.Refuse(Name, "invalid client first message")
	}
	naming := e.server.naming
	all, expires, err := e.server.validate(token)
	subject := all.text(naming.UserClaim)
	e.result.Claimed = subject
	var user auth.Principal
	if err == nil {
		user, err = naming.user(all)
	}
	if err == nil {
		user.Groups, err = naming.groups(all)
	}
	if err == nil {
		user, err = naming.Admit(user)
	}
	if err == nil && authzid != "" && authzid != subject {
		err = errors.New("the authorization id is not the token's subject")
	}
	if err != nil {
		told := err
		if errors.Is(err, errUnreachable) { // the details name internal hosts
			told = errUnreachable
		}
		description, _ := json.Marshal(told.Error()) // a string always encodes
		challenge := fmt.Sprintf(`{"status":"invalid_token", "error_description":%s}`, description)
		return []byte(challenge), false, &auth.Failure{Message: challenge, Reason: Name + ": " + err.Error()}
	}
	e.result.Principal, e.result.Expires = user, expires
	return []byte{}, true, nil
}

// separator ends each part of a client's message:
//
//	n,a=AUTHZID, ^A auth=Bearer TOKEN ^A KEY=VALUE ^A ^A
const separator = "\x01"

func parseMessage(message string) (authzid, token string, ok bool) {
	header, pairs, _ := strings.Cut(message, ","+separator)
	if header != "n," {
		if authzid, ok = strings.CutPrefix(header, "n,a="); !ok {
			return "", "", false
		}
	}
	for pair := range strings.SplitSeq(pairs, separator) {
		if scheme, value, _ := strings.Cut(pair, " "); strings.EqualFold(scheme, "auth=Bearer") {
			token = strings.TrimSpace(value)
		}
	}
	return strings.NewReplacer("=2C", ",", "=3D", "=").Replace(authzid), token, token != "" && strings.HasSuffix(pairs, separator+separator)
}
