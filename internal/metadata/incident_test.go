package metadata

import "testing"

func TestTheReportsOfOneElectionAreOneIncident(t *testing.T) {
	all := Incidents([]StoredLoss{
		{ID: "election", Loss: Loss{Cause: LossElection, Epoch: 4, From: 10, To: UnknownOffset}, Acknowledged: true},
		{ID: "gap", Loss: Loss{Cause: LossGap, From: 1, To: 2}},
		{ID: "other gap", Loss: Loss{Cause: LossGap, From: 3, To: 4}},
		{ID: "certain", Loss: Loss{Cause: LossTruncation, Election: 4, From: 20, To: 25, Certain: true}},
		{ID: "copy", Loss: Loss{Cause: LossTruncation, Election: 4, From: 20, To: 30, SetAside: SetAside{Broker: 3, Directory: "dir"}}},
		{ID: "other partition", Loss: Loss{Cause: LossTruncation, Election: 4, Partition: 1}},
	})
	in := all[0]
	if len(all) != 4 || in.ID != "election" || !in.HasID("copy") || len(in.Copies()) != 1 || in.Acknowledged {
		t.Errorf("the incidents are %+v", all)
	}
	if !in.Certain || in.From != 20 || in.To != 25 || in.FirstOffset() != 10 {
		t.Errorf("%+v is possible from offset %d", in.Loss, in.FirstOffset())
	}
}
