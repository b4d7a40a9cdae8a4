package producer

import "testing"

func TestAFencedInstanceLeavesTheLiveOnesVerificationAlone(t *testing.T) {
	var ps State
	live := ps.BeginVerification(7, 1, 5)
	ps.EndVerification(ps.BeginVerification(7, 0, 2), 0)
	if !ps.Verified(live, 7, 1) || live.lowest != 5 {
		t.Errorf("%v: verified is %v", live, ps.Verified(live, 7, 1))
	}
}
