package plan

import (
	"errors"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func previewOf(topic byte, fact string, exact, growing int64) *Preview {
	p := &Preview{}
	p.Of([16]byte{topic})
	p.Same(fact)
	p.AtMost(exact)
	p.About(growing)
	return p
}

func TestAConfirmationCoversNoMoreThanWasShown(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var topic [2]byte
		var fact [2]string
		var exact, growing [2]int64
		for i := range 2 {
			topic[i], fact[i] = rapid.ByteMax(1).Draw(t, "topic"), rapid.SampledFrom([]string{"a", "b"}).Draw(t, "fact")
			exact[i], growing[i] = rapid.Int64Range(0, 2).Draw(t, "exact"), rapid.Int64Range(0, 1000).Draw(t, "growing")
		}
		if rapid.Bool().Draw(t, "near") {
			topic[1], fact[1], growing[1] = topic[0], fact[0], growing[0]+rapid.Int64Range(0, 11).Draw(t, "more")
		}
		shown, now := previewOf(topic[0], fact[0], exact[0], growing[0]), previewOf(topic[1], fact[1], exact[1], growing[1])
		holds := topic[0] == topic[1] && fact[0] == fact[1] && exact[1] <= exact[0] && 100*growing[1] <= 101*growing[0]
		if err := now.Check(shown.ID); (err == nil) != holds || errors.Is(err, ErrStale) == holds {
			t.Fatalf("%s confirms %s: %v, want %t", shown.ID, now.ID, err, holds)
		}
	})
}

func TestSteadyGrowthTakesAtMostTwoConfirmations(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		first, step := rapid.Int64Range(0, 1e12).Draw(t, "first"), rapid.Int64Range(0, 1e12).Draw(t, "step")
		second := previewOf(0, "", 0, first+step)
		if second.Check(previewOf(0, "", 0, first).ID) == nil {
			return
		}
		if len(second.Lines) != 1 {
			t.Fatalf("the higher limit is not shown: %v", second.Lines)
		}
		if err := previewOf(0, "", 0, first+2*step).Check(second.ID); err != nil {
			t.Fatal(err)
		}
		if previewOf(0, "", 0, 2*(first+step)+1).Check(second.ID) == nil {
			t.Fatal("more than twice as much is confirmed")
		}
	})
}

func TestALargeDeletionHidesNoGrowthOfAnother(t *testing.T) {
	for _, others := range []int{1, 2 * amountsMax} {
		deleting := func(last int64) *Preview {
			var p Plan
			for _, records := range append(slices.Repeat([]int64{1e9}, others), last) {
				p.Changes = append(p.Changes, &Change{Action: Delete, Deletions: []Deletion{{Topic: "t", Records: &records}}})
			}
			return p.Preview()
		}
		for _, shown := range []int64{0, 3} {
			reviewed := deleting(shown)
			reviewed.lenient()
			if deleting(shown).Check(reviewed.ID) != nil || deleting(50).Check(reviewed.ID) == nil {
				t.Errorf("after %d other deletions, %s does not mean about %d records", others, reviewed.ID, shown)
			}
		}
	}
}

func FuzzPlanID(f *testing.F) {
	f.Add("")
	f.Add(previewOf(0, "", 1, 1).ID + "--1-x")
	f.Add(previewOf(0, "", 0, 0).ID + "-99999999999999999999999")
	f.Fuzz(func(t *testing.T, id string) {
		if previewOf(0, "", 1, 1).Check(id) == nil && previewOf(0, "", 0, 0).Check(id) != nil {
			t.Errorf("%q confirms more harm, but not less", id)
		}
	})
}
