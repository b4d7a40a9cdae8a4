package copying

import (
	"maps"
	"testing"

	"github.com/quire-log/quire/internal/transfer"
)

func TestConfigsOfAnOldKafkaAreTranslated(t *testing.T) {
	own := map[string]string{"segment.bytes": "2000", "message.timestamp.difference.max.ms": "5", "message.format.version": "0.10.2"}
	fit := &configFit{defaults: map[string]string{"retention.ms": "1000"}}
	want := map[string]string{
		"segment.bytes": "1048576", "message.timestamp.before.max.ms": "5", "message.timestamp.after.max.ms": "5",
		"retention.ms": "604800000",
	}
	if got := fit.translate(transfer.TopicConfigs{Defining: own, Effective: own}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
