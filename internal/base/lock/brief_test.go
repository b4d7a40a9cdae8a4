//go:build invariants && (amd64 || arm64)

package lock

import (
	"testing"

	"github.com/quire-log/quire/internal/base/invariants"
)

func fsyncIsRefused() (refused bool) {
	defer func() { refused = recover() != nil }()
	CheckFsync()
	return false
}

func TestOnlyTheHolderOfABriefMayNotFsync(t *testing.T) {
	if !invariants.Enabled {
		t.Skip("the checks are off")
	}
	check := func(when string, refused, want bool) {
		t.Helper()
		if refused != want {
			t.Errorf("%s: the fsync is refused: %t", when, refused)
		}
	}
	var outer, inner Brief
	outer.Lock()
	check("with a lock", fsyncIsRefused(), true)
	other := make(chan bool)
	go func() { other <- outer.TryLock() || fsyncIsRefused() }()
	check("in another goroutine", <-other, false)

	const excuse = Excuse("a test")
	excuse.Begin()
	check("with an excuse", fsyncIsRefused(), false)
	excuse.End()
	check("after the excuse", fsyncIsRefused(), true)

	inner.TryLock()
	outer.Unlock()
	check("with one of two locks", fsyncIsRefused(), true)
	inner.Unlock()
	check("without a lock", fsyncIsRefused(), false)
}
