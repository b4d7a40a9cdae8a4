package hold

import (
	"testing"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// floorWith returns the floor of an empty log that is held for the groups a and b. Without offsets, the log is a follower's.
func floorWith(t *testing.T, r Rule, diskFilling bool, offsets []GroupOffset) storage.Floor {
	l := storagetest.Open(t, storagetest.NewMem(t), storagetest.Config())
	t.Cleanup(l.Abandon)
	r.Groups, r.Offsets = "a,b", new(Offsets)
	if offsets != nil {
		r.Offsets.Set(map[*storage.Log][]GroupOffset{l: offsets})
	}
	return r.FloorOf(l, diskFilling)
}

func committed(a, b Offset) []GroupOffset {
	return []GroupOffset{{Group: "a", Committed: a}, {Group: "b", Committed: b}}
}

// keeps I1, I2, I3 and I4
func TestWhichSegmentsAreHeld(t *testing.T) {
	// The segment ends at offset 100, its newest record is 1,000 ms old, and 500 bytes follow it.
	const end, ageMs, bytesAfter = 100, 1000, 500
	uncapped := Rule{MaxMs: -1, MaxBytes: -1}
	a := GroupOffset{Group: "a", Committed: 100}
	for _, c := range []struct {
		name        string
		rule        Rule
		offsets     []GroupOffset
		diskFilling bool
		keeps       bool
		override    string
	}{
		{name: "both groups have read it", rule: uncapped, offsets: committed(100, 150)},
		{name: "one group lacks its last record", rule: uncapped, offsets: committed(150, 99), keeps: true},
		{name: "one group has no offset", rule: uncapped, offsets: committed(150, -1), keeps: true},
		{name: "one group was not asked for yet", rule: uncapped, offsets: []GroupOffset{a}, keeps: true},
		{name: "a coordinator does not answer", rule: uncapped, offsets: []GroupOffset{a, {Group: "b", Committed: -1, Unknown: "timeout"}},
			keeps: true},
		{name: "only a marker is unread", rule: uncapped, offsets: []GroupOffset{a, {Group: "b", Committed: 99, Skipped: 1}}},
		{name: "a group that the rule no longer names", rule: uncapped, offsets: append(committed(100, 100), GroupOffset{Group: "c"})},
		{name: "as old as the cap", rule: Rule{MaxMs: 1000, MaxBytes: -1}, offsets: committed(0, 0), keeps: true},
		{name: "older than the cap", rule: Rule{MaxMs: 999, MaxBytes: -1}, offsets: committed(0, 0),
			override: "retention.hold.max.ms 999 is reached"},
		{name: "fewer bytes follow than the cap", rule: Rule{MaxMs: -1, MaxBytes: 501}, offsets: committed(0, 0), keeps: true},
		{name: "as many bytes follow as the cap", rule: Rule{MaxMs: -1, MaxBytes: 500}, offsets: committed(0, 0),
			override: "retention.hold.max.bytes 500 is reached"},
		{name: "a cap does not override what was read", rule: Rule{}, offsets: committed(100, 100)},
		{name: "the disk is filling", rule: uncapped, offsets: committed(0, 0), diskFilling: true, override: "the disk is almost full"},
		{name: "a follower applies no cap", rule: Rule{}, keeps: true},
		{name: "a follower's disk is filling", rule: uncapped, diskFilling: true, override: "the disk is almost full"},
	} {
		t.Run(c.name, func(t *testing.T) {
			keeps, override := floorWith(t, c.rule, c.diskFilling, c.offsets).Keeps(end, ageMs, bytesAfter)
			if keeps != c.keeps || override != c.override {
				t.Errorf("Keeps = %v, %q; want %v, %q", keeps, override, c.keeps, c.override)
			}
		})
	}
}

func TestAnOverrideNamesWhatIsLost(t *testing.T) {
	for _, c := range []struct {
		offsets []GroupOffset
		want    string
	}{
		{committed(100, 100), ""},
		{committed(100, 40), `cap: offsets 40 to 99 are deleted, although they are held for "b"`},
		{committed(-1, 40), `cap: offsets 0 to 99 are deleted, although they are held for "a", "b"`},
	} {
		if got := floorWith(t, Rule{}, false, c.offsets).Overridden(100, "cap"); got != c.want {
			t.Errorf("with %+v: got %q, want %q", c.offsets, got, c.want)
		}
	}
}

func TestRuleWithoutOffsetsHoldsEverything(t *testing.T) {
	l := storagetest.Open(t, storagetest.NewMem(t), storagetest.Config())
	defer l.Abandon()
	if keeps, _ := (Rule{Groups: "g"}).FloorOf(l, false).Keeps(1, 1, 1); !keeps {
		t.Error("the segment is not held")
	}
}
