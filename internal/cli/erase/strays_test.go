package erase

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/quiretest"
)

func TestAStrayOfAnEarlierTopicIsSearchedWholeAndRemovedOnRequest(t *testing.T) {
	s := newSite(t, 3, quiretest.WithTopic("t", 1), quiretest.WithTopic("earlier", 1))
	cl := s.connect()
	for _, key := range []string{"bob", "alice"} { // beyond the end of t
		r := &kgo.Record{Topic: "earlier", Key: []byte(key), Value: []byte("value of " + key)}
		storagetest.Must(t, cl.ProduceSync(s.ctx, r).FirstErr())
	}
	replica := filepath.Dir(s.filesWith("nodes", "value of alice")[0])
	stray := filepath.Dir(replica) + "/t-0.0123456789abcdef0123456789abcdef-stray"
	storagetest.Must(t, os.CopyFS(s.dir+"/copy", os.DirFS(replica)), os.Remove(s.dir+"/copy/partition.metadata"))
	storagetest.Must(t, os.Rename(s.dir+"/copy", stray))

	s.run("--topic t --key alice --yes", "", 1, "-stray 1 this directory is no longer a replica")
	s.run("strays --dry-run", "", 0, stray, "kept: the metadata does not know its partition")
	s.run("strays --dry-run --json", "", 0, `"kind": "stray"`)
	s.run("strays", "", 1, "--yes")
	s.run("strays --topic earlier --yes", "", 0, "No stray directory was found")
	s.run("strays --broker 9", "", 1, "no broker 9")
	s.run("strays --topic t --yes", "", 0, "Removed 1 kept directory")
	s.run("status", "", 0, "No copy is left")
	s.Stop(3)
	s.run("strays --yes", "", 1, "broker 3 may have more")
}
