package controller

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
)

// Without room for quorum-state the file is overwritten in place.
func TestStartWithoutRoomForQuorumState(t *testing.T) {
	s := newSite(t)
	s.start()
	s.stop()
	name := testDir + "/quorum-state"
	s.fs.FailNth(1, syscall.ENOSPC, func(op, name string) bool { return strings.HasSuffix(name, "quorum-state.tmp") })
	s.open()
	if q, err := vfs.ReadFile(s.fs, name); err != nil || !strings.Contains(string(q), fmt.Sprintf(`"leaderEpoch":%d,`, s.LeaderEpoch())) {
		t.Errorf("after the start: %s, %v", q, err)
	}
}
