package node

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/must"
)

// A standby has a cluster config for each mirrored topic, and reads the settings of every log when one of them changes.
func TestTheSettingsOfALogCopyNoClusterConfigs(t *testing.T) {
	allocations := func(mirrors int) float64 {
		var records []kmeta.Record
		for i := range mirrors {
			name := fmt.Sprint(metadata.MirrorPrefix, i)
			records = append(records, &kmeta.ConfigRecord{ResourceType: metadata.BrokerResource, Name: name, Value: new("{}")})
		}
		img, _, err := metadata.NewReplayer(metadata.Empty()).Replay(records, metadata.Offset(mirrors), 1)
		must.Succeed(t, err)
		c := newConfiguration(slog.New(slog.DiscardHandler), local("log.dirs", "/data"))
		return testing.AllocsPerRun(100, func() { c.logConfig(img, "orders") })
	}
	if few, many := allocations(1), allocations(20_000); many > few+5 {
		t.Errorf("they take %v allocations beside one mirrored topic, and %v beside 20,000", few, many)
	}
}
