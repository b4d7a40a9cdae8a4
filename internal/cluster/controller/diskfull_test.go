package controller

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
)

// Without room for quorum-state the former file stays, and the next change writes it.
func TestStartWithoutRoomForQuorumState(t *testing.T) {
	s := newSite(t)
	s.start()
	s.stop()
	name := testDir + "/quorum-state"
	before, err := vfs.ReadFile(s.fs, name)
	if err != nil {
		t.Fatal(err)
	}
	s.fs.FailNth(1, syscall.ENOSPC, func(op, name string) bool { return strings.HasSuffix(name, "quorum-state.tmp") })
	s.open()
	if now, err := vfs.ReadFile(s.fs, name); err != nil || string(now) != string(before) {
		t.Errorf("after a start without room: %s, %v", now, err)
	}
	if _, _, err := s.producerIDs(s.epoch); err != nil {
		t.Fatal(err)
	}
	if q, err := vfs.ReadFile(s.fs, name); err != nil || !strings.Contains(string(q), fmt.Sprintf(`"leaderEpoch":%d,`, s.LeaderEpoch())) {
		t.Errorf("after a change: %s, %v", q, err)
	}
}
