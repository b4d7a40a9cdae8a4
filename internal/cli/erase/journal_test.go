package erase

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestAKeyInTheJournalIsNotCalledErased(t *testing.T) {
	s := newSite(t, 1, quiretest.WithTopic("t", 1), quiretest.With("log.flush.interval.messages", "1"))
	record := &kgo.Record{Topic: "t", Key: []byte("alice"), Value: []byte("private")}
	must.Succeed(t, s.connect().ProduceSync(s.ctx, record).FirstErr())

	// The node cannot remove its journal file while that lies in a directory of the file's name.
	name := must.Get(filepath.Glob(s.dir + "/nodes/*/.quire-journal-v1-*"))[0]
	aside, file := filepath.Join(s.dir, "journal"), filepath.Join(name, "journal")
	must.Succeed(t, os.Rename(name, aside), os.Mkdir(name, 0o755), os.Rename(aside, file))
	s.run("--topic t --key alice --yes --timeout 2s", "", 1, "the journal may still have the keys")
	if left := s.filesWith("nodes", "private"); len(left) != 1 || left[0] != file {
		t.Fatalf("the value is in %v, want only the journal", left)
	}

	must.Succeed(t, os.Remove(file))
	s.run("--topic t --key alice --yes", "", 0, "No copy is left")
	if _, err := os.Stat(name); !os.IsNotExist(err) {
		t.Errorf("the node has not removed %s: %v", name, err)
	}
	if left := s.filesWith("nodes", "private"); len(left) > 0 {
		t.Errorf("the value is still in %v", left)
	}
}
