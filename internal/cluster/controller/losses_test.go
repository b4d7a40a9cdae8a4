package controller

import (
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

func TestLossesAreStoredOnceAndBounded(t *testing.T) {
	img := metadata.Empty()
	replay := func(recs ...kmeta.Record) {
		t.Helper()
		next, _, err := metadata.NewReplayer(img).Replay(recs, img.Offset()+1, 1)
		if err != nil {
			t.Fatal(err)
		}
		if err := checkLosses(img.Configs(metadata.BrokerResource, ""), next.Configs(metadata.BrokerResource, "")); err != nil {
			t.Fatal(err)
		}
		img = next
	}
	var losses []metadata.Loss
	for i := range int32(metadata.LossesMax + 10) {
		losses = append(losses, metadata.Loss{Topic: "orders", Partition: i, From: 5, To: 9, Cause: metadata.LossGap})
	}

	replay(lossRecords(img, []metadata.Loss{losses[0], losses[0]})...)
	replay(metadata.AcknowledgeConfig(losses[0].ID()).Record())
	if stored := img.Losses(); len(stored) != 1 || !stored[0].Acknowledged || stored[0].To != 9 {
		t.Fatalf("stored %+v", stored)
	}
	if recs := lossRecords(img, losses[:1]); len(recs) > 0 {
		t.Errorf("an acknowledged loss is stored again: %v", recs)
	}

	replay(lossRecords(img, losses[1:])...)
	causes := map[metadata.LossCause]int{}
	for _, l := range img.Losses() {
		causes[l.Cause]++
	}
	if causes[metadata.LossGap] != metadata.LossesMax || causes[metadata.LossUnlisted] != 1 || img.HasLoss(losses[0].ID()) {
		t.Errorf("stored %v, want %d gaps that are not acknowledged and one entry for the rest", causes, metadata.LossesMax)
	}
	if recs := lossRecords(img, losses[1:]); len(recs) > 0 {
		t.Errorf("%d records beyond the bound", len(recs))
	}
}
