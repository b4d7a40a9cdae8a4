package deadletter

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestTheRefusalOfALetterDoesNotQuoteIt(t *testing.T) {
	for code, keepsMessage := range map[error]bool{kerr.InvalidRecord: false, kerr.MessageTooLarge: true} {
		err := produceError(code, new("the message"))
		if !errors.Is(err, code) || strings.Contains(err.Error(), "the message") != keepsMessage {
			t.Errorf("%v becomes %v", code, err)
		}
	}
}
