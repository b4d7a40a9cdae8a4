package client

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/auth/saslclient"
)

// login returns how a client with security.protocol=SASL_PLAINTEXT or SASL_SSL says who it is, by sasl.mechanism and sasl.jaas.config. Its errors hold no secret.
func (c Properties) login() (sasl.Mechanism, error) {
	mechanism, ok := c["sasl.mechanism"]
	if !ok {
		mechanism = "GSSAPI" // Java's default
	}
	text, ok := c["sasl.jaas.config"]
	if !ok {
		file, err := auth.LoadJAASFile(auth.JVMOptions())
		if err != nil {
			return nil, &Error{Kind: ErrJAASFile, Message: err.Error()}
		}
		if text, ok = file.ClientConfig(mechanism); !ok {
			return nil, NewError(ErrArgument, "sasl.jaas.config is not set, and KAFKA_OPTS names no JAAS file with a KafkaClient section")
		}
	}
	m, err := saslclient.New(mechanism, text, c)
	if err != nil {
		return nil, &Error{Kind: ErrArgument, Message: err.Error()}
	}
	return finalLogin{m}, nil
}

// A finalLogin reports a failure to get a token or a ticket as a failed login, which is not retried.
type finalLogin struct{ sasl.Mechanism }

func (m finalLogin) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	session, token, err := m.Mechanism.Authenticate(ctx, address)
	if err != nil && ctx.Err() == nil {
		err = &Error{Kind: kerr.SaslAuthenticationFailed, Message: err.Error()}
	}
	return session, token, err
}

// CheckSecurity returns what is wrong with the resolved properties for TLS and SASL, without making a connection.
func (c Properties) CheckSecurity() error {
	if _, err := c.Dialer(); err != nil {
		return err
	}
	_, logsIn, err := c.securityProtocol()
	if err == nil && logsIn {
		_, err = c.login()
	}
	return err
}
