package node

import (
	"errors"
	"sync"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// Of nodes that are started at once on one empty directory one serves, as the node that the directory says, and the others leave it alone.
func TestStartsAtOnce(t *testing.T) {
	properties := local("log.dirs", "d/a,d/b")
	for range 20 {
		fs := vfs.NewMem()
		var nodes [4]*Node
		var errs [len(nodes)]error
		var starts sync.WaitGroup
		for i := range nodes {
			starts.Go(func() { nodes[i], errs[i] = Start(guardtest.Context(t), Options{FS: fs, Properties: properties}) })
		}
		starts.Wait()
		var served *Node
		for i, n := range nodes {
			switch {
			case errs[i] != nil && !errors.Is(errs[i], vfs.ErrLocked):
				t.Errorf("a start failed for another reason: %v", errs[i])
			case n == nil:
			case served == nil:
				served = n
			default:
				t.Error("two nodes serve one directory")
				n.Abort()
			}
		}
		if served == nil {
			t.Fatalf("no node serves: %v", errs)
		}
		served.Abort()
		for _, dir := range []string{"d/a", "d/b"} {
			if meta, _, err := logdir.Formatted(fs, dir); err != nil || meta.ClusterID != served.clusterID {
				t.Errorf("%s is of cluster %q (%v), the node that served it of %q", dir, meta.ClusterID, err, served.clusterID)
			}
		}
	}
}

func TestRefusedStartLeavesDirectoriesAlone(t *testing.T) {
	fs := vfs.NewMem()
	start := func(dirs string) error {
		n, err := Start(guardtest.Context(t), Options{FS: fs, Properties: local("log.dirs", dirs)})
		if err == nil {
			n.Abort()
		}
		return err
	}
	if err := start("a,b"); err != nil {
		t.Fatal(err)
	}
	refusal := start("a,b,c")
	if _, err := fs.Stat("c"); refusal == nil || err == nil {
		t.Errorf("a missing directory: start: %v, stat: %v", refusal, err)
	}
	if err := errors.Join(fs.MkdirAll("b/t-0", 0o755), vfs.WriteFile(fs, "b/meta.properties", []byte("junk"))); err != nil {
		t.Fatal(err)
	}
	if err := fs.Remove("b/.quire-meta-copy"); err != nil { // from which it would be restored
		t.Fatal(err)
	}
	refusal = start("a,b")
	if text, err := vfs.ReadFile(fs, "b/meta.properties"); refusal == nil || string(text) != "junk" {
		t.Errorf("a corrupt meta.properties: start: %v, file: %q, %v", refusal, text, err)
	}
}
