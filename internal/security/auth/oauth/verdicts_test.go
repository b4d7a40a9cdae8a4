package oauth

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestTokensAndKeysGetKafkasVerdicts(t *testing.T) {
	// docs/reference/differences-from-kafka.md lists these.
	differs := []string{"Ed448", "unreadable certificate in the header", "unreadable key in the header"}
	verdicts := golden.ReadVerdicts(t, "tokens")
	synctest.Test(t, func(t *testing.T) {
		s := must.Get(NewServer(map[string]string{
			keyPrefix + "jwks.endpoint.url": "file:unused", keyPrefix + "expected.issuer": "i", keyPrefix + "expected.audience": "a",
		}, nil))
		s.keys.state.Store(keyState{keys: must.Get(parseKeys([]byte(verdicts.Trusted))), stopped: true})
		for _, c := range verdicts.Cases {
			_, accepted, err := s.Begin().Step(message(c.Text))
			if (accepted != c.Accepted) != slices.Contains(differs, c.Name) {
				t.Errorf("%s: %v; Kafka accepts it: %v", c.Name, err, c.Accepted)
			}
		}
	})
}
