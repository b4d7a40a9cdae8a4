package erase

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestCopiesOfASegmentAreNotCalledErased(t *testing.T) {
	s := newSite(t, 1, quiretest.WithTopic("t", 1))
	record := &kgo.Record{Topic: "t", Key: []byte("alice"), Value: []byte("private")}
	must.Succeed(t, s.connect().ProduceSync(s.ctx, record).FirstErr())
	segment := must.Get(filepath.Glob(s.dir + "/nodes/*/t-0/*.log"))[0]
	content, target := must.Get(os.ReadFile(segment)), s.dir+"/nodes/elsewhere"
	must.Succeed(t, os.WriteFile(segment+".overlapping", content, 0o644), os.WriteFile(segment+".bak", content, 0o644))
	must.Succeed(t, os.Rename(segment, target), os.Symlink(target, segment))

	s.run("--topic t --key alice --yes --timeout 2s", "", 1, filepath.Base(segment)+".bak")
	must.Succeed(t, os.Remove(segment+".bak"))
	s.run("--topic t --key alice --yes", "", 0, "No copy is left")
	if left := s.filesWith("nodes", "private"); len(left) > 0 {
		t.Errorf("the value is still in %v", left)
	}
}
