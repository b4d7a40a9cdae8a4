package saslclient

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/auth/kerberos"
	"github.com/quire-log/quire/internal/security/auth/oauth"
)

// Supported lists the mechanisms, for error messages.
const Supported = "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER and GSSAPI"

// New returns a mechanism, given the text of sasl.jaas.config and the other sasl.* properties.
func New(name, jaas string, properties map[string]string) (m sasl.Mechanism, err error) {
	module, err := auth.ParseJAAS(jaas)
	if err != nil {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	}
	user := scram.Auth{User: module.Options["username"], Pass: module.Options["password"], IsToken: strings.EqualFold(module.Options["tokenauth"], "true")}
	switch name {
	case oauth.Name:
		return oauth.NewClient(properties, module.Options)
	case kerberos.Name:
		return kerberos.NewClient(properties, module.Options)
	case "PLAIN":
		m = plain.Auth{User: user.User, Pass: user.Pass}.AsMechanism()
	case auth.ScramSHA256.Name:
		m = user.AsSha256Mechanism()
	case auth.ScramSHA512.Name:
		m = user.AsSha512Mechanism()
	default:
		return nil, fmt.Errorf("unknown SASL mechanism %s: Quire supports %s", name, Supported)
	}
	if user.User == "" || user.Pass == "" {
		return nil, errors.New("sasl.jaas.config: username and password are expected among its options")
	}
	return m, nil
}
