package metadata

import (
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
)

func TestAVerdictLastsUntilItEndsOrAnOlderNodeRegisters(t *testing.T) {
	replay := func(records ...kmeta.Record) *Image {
		img, _, err := NewReplayer(Empty()).Replay(records, 10, 1)
		if err != nil {
			t.Fatal(err)
		}
		return img
	}
	b, want := &Broker{ID: 1, Features: SupportedFeatures(private.RulesFeature)}, Unfitness{UnfitLink, 2, HoldsUpPeer}
	inSnapshot := replay(b.record(), b.VerdictRecord(want)).Broker(1).record()
	if got, _ := replay(inSnapshot, &kmeta.BrokerRegistrationChangeRecord{BrokerID: 1, Fenced: 1}).Unfit(1); got != want {
		t.Errorf("the verdict is %v, want %v", got, want)
	}
	for name, end := range map[string]kmeta.Record{
		"its end":             b.VerdictRecord(Unfitness{}),
		"a restart":           b.record(),
		"an older broker":     &kmeta.RegisterBrokerRecord{BrokerID: 2},
		"an older controller": &kmeta.RegisterControllerRecord{ControllerID: 3},
		"a malformed field":   &kmeta.BrokerRegistrationChangeRecord{BrokerID: 1, UnknownTags: []kmeta.Tag{{Num: private.UnfitTag}}},
	} {
		if replay(inSnapshot, end).IsUnfit(1) {
			t.Errorf("the verdict outlasts %s", name)
		}
	}
}
