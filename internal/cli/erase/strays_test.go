package erase

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/erase/eraseclient"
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

func TestDeletedReplicasAreSummedUpWithoutTheirIndexes(t *testing.T) {
	s := newSite(t, 1, quiretest.WithTopic("t", 1))
	storagetest.Must(t, s.connect().ProduceSync(s.ctx, &kgo.Record{Topic: "t", Value: []byte("a value")}).FirstErr())
	logDir := filepath.Dir(filepath.Dir(s.filesWith("nodes", "a value")[0]))
	for _, partition := range []string{"0", "1"} {
		made := t.TempDir()
		storagetest.Must(t, os.WriteFile(made+"/00000000000000000000.log", make([]byte, 100), 0o644))
		storagetest.Must(t, os.WriteFile(made+"/00000000000000000000.index", make([]byte, 1<<20), 0o644))
		storagetest.Must(t, os.Rename(made, logDir+"/gone-"+partition+".0123456789abcdef0123456789abcdef-delete"))
	}
	s.run("strays --dry-run --json", "", 0, `"bytes": 100,`)
	out := s.run("strays --yes", "", 0, "Broker 1 removes the directories of 2 deleted replicas, with 200 B, by itself", "Removed nothing")
	if strings.Contains(out, "gone-0") {
		t.Errorf("each directory has a row:\n%s", out)
	}
}

// silentBroker is a cluster whose broker 1 is not fenced and never answers.
type silentBroker struct{ eraseclient.Client }

func (silentBroker) Describe(context.Context) (*kmsg.DescribeClusterResponse, error) {
	return &kmsg.DescribeClusterResponse{Brokers: []kmsg.DescribeClusterResponseBroker{{NodeID: 1}, {NodeID: 2}}}, nil
}

func (silentBroker) Ask(ctx context.Context, to kmsg.DescribeClusterResponseBroker, _ []byte) ([]byte, error) {
	if to.NodeID == 1 {
		select {
		case <-ctx.Done():
		case <-time.After(30 * time.Second): // the timeout of a request
		}
		return nil, os.ErrDeadlineExceeded
	}
	return []byte("{}"), ctx.Err()
}

func TestStraysWaitNoLongerThanTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := eraseclient.Connect(t.Context(), eraseclient.Options{Client: silentBroker{}})
		storagetest.Must(t, err)
		began := time.Now()
		all, err := c.Strays(t.Context(), nil, 10*time.Second)
		storagetest.Must(t, err)
		if time.Since(began) != 10*time.Second || all[0].Problem != "it did not answer within 10s" || all[1].Problem != "" {
			t.Errorf("after %v: %+v", time.Since(began), all)
		}
	})
}
