package client

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestExhaustedRetriesAreNoTimeout(t *testing.T) {
	p := &Producer{Config: &ProducerConfig{}}
	for err, want := range map[error]string{kgo.ErrRecordRetries: "retries=0", kgo.ErrRecordTimeout: "since batch creation"} {
		if got := p.describe(&kgo.Record{Topic: "t"}, err).Error(); !strings.Contains(got, want) {
			t.Errorf("%v: %s", err, got)
		}
	}
}
