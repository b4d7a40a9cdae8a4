package javacompat

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
)

// Quire's own commands print the client's error, and Kafka's tools the exception that is made of it.
func TestClientErrors(t *testing.T) {
	denied := client.BrokerError(kerr.TopicAuthorizationFailed.Code, nil)
	for _, c := range []struct {
		err         error
		plain, java string
	}{
		{denied, "Topic authorization failed.", KafkaErrors + "TopicAuthorizationException: Topic authorization failed."},
		{
			&client.PartialError{First: denied},
			"Topic authorization failed.",
			KafkaErrors + "TopicAuthorizationException: Topic authorization failed.",
		},
		{client.BrokerError(kerr.InvalidConfig.Code, new("")), kerr.InvalidConfig.Error(), KafkaErrors + "InvalidConfigurationException: "},
		{client.AsError(fmt.Errorf("%w: no", kerr.SaslAuthenticationFailed)), "no", KafkaErrors + "SaslAuthenticationException: no"},
		{client.AsError(io.EOF), "EOF", KafkaException + ": EOF"},
		{
			&client.TimeoutError{Call: "listTopics", After: time.Second, Last: "refused"},
			"the request timed out after 1000 ms: refused",
			KafkaErrors + "TimeoutException: Call(callName=listTopics) timed out after 1000 ms: refused",
		},
		{
			&client.Error{Kind: client.ErrSetup, Message: "No client.", Cause: client.NewError(client.ErrConfig, "no port")},
			"No client: no port",
			KafkaException + ": No client.\nCaused by: " + ConfigException + ": no port",
		},
	} {
		if got := c.err.Error(); got != c.plain {
			t.Errorf("the error is %q, want %q", got, c.plain)
		}
		if got := AsException(c.err).Trace(); got != c.java {
			t.Errorf("the exception is %q, want %q", got, c.java)
		}
	}
	if !errors.Is(denied, kerr.TopicAuthorizationFailed) {
		t.Error("a broker's error does not wrap its code")
	}
}
