package metalog

import (
	"testing"
)

func TestSnapshotNames(t *testing.T) {
	for name, want := range map[string]bool{
		"00000000000000000036-0000000001.checkpoint":         true,
		"00000000000000000000-0000000000.checkpoint":         true,
		"00000000000000000036-0000000001.checkpoint.part":    false,
		"00000000000000000036-1.checkpoint":                  false,
		"bootstrap.checkpoint":                               false,
		"-0000000000000000036-0000000001.checkpoint":         false,
		"99999999999999999999-0000000001.checkpoint":         false,
		"00000000000000000036-0000000001.checkpoint.deleted": false,
	} {
		s, ok := parseSnapshotName(name)
		if ok != want || ok && s.Name() != name {
			t.Errorf("%s: %v, %v", name, s, ok)
		}
	}
}
