package controller

import (
	"os"
	"path"
	"path/filepath"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/golden"
)

// A log of a dynamic quorum goes on as one: quorum-state in its second form, snapshots that name version and voters.
func TestDynamicQuorum(t *testing.T) {
	dir := filepath.Join(golden.Unpack(t, "kraft-dynamic"), "data", metadataTopic+"-0")
	log, err := storage.OpenLog(storage.LogOptions{FS: vfs.OS(), Dir: dir, Partition: storage.TopicPartition{Topic: metadataTopic}, Config: storage.DefaultConfig(), Metadata: true})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	c := &site{t: t}
	if err := c.openOn(vfs.OS(), log); err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if c.LeaderEpoch() != 3 {
		t.Errorf("leader epoch %d, want 3", c.LeaderEpoch())
	}
	state, err := os.ReadFile(filepath.Join(dir, "quorum-state"))
	if want := `{"leaderId":1,"leaderEpoch":3,"votedId":-1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}`; err != nil || string(state) != want {
		t.Errorf("quorum-state %s, %v, want %s", state, err, want)
	}
	if err := c.metalog.WriteSnapshot(); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path.Join(dir, c.metalog.NewestSnapshot().Name()))
	if err != nil {
		t.Fatal(err)
	}
	s, err := metadata.ReadSnapshot(data)
	if err != nil || s.KRaftVersion == nil || s.KRaftVersion.KRaftVersion != 1 || s.Voters == nil || s.Voters.Voters[0].VoterID != 1 {
		t.Errorf("snapshot %+v, %v", s, err)
	}
}

// A directory of a quorum of three is refused: alone, this node must not decide for the others.
func TestQuorumOfSeveral(t *testing.T) {
	dir := filepath.Join(golden.Unpack(t, "three-nodes"), "1", "data", metadataTopic+"-0")
	if _, err := os.Stat(dir); err != nil {
		t.Fatal(err)
	}
	log, err := storage.OpenLog(storage.LogOptions{FS: vfs.OS(), Dir: dir, Partition: storage.TopicPartition{Topic: metadataTopic}, Config: storage.DefaultConfig(), Metadata: true})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Abandon()
	end := log.EndOffset()
	c := &site{t: t}
	if err := c.openOn(vfs.OS(), log); err == nil {
		c.Close()
		t.Error("opened")
	}
	if log.EndOffset() != end {
		t.Error("something was written to the log of a refused quorum")
	}
}
