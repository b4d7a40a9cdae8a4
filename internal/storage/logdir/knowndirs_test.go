package logdir

import (
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

func TestDirectoryMissingFromConfig(t *testing.T) {
	tp, a, b := TopicPartition{Topic: "t", Partition: 1}, kmeta.UUID{0: 0x11}, kmeta.UUID{0: 0x11, 15: 1}
	for _, source := range []string{"file", "registration", "assignment"} {
		for _, remedy := range []string{"configured", "lost", "replaced", "moved"} {
			if remedy == "replaced" && source != "file" {
				continue // metadata has no paths
			}
			t.Run(source+"/"+remedy, func(t *testing.T) {
				w := newWorld(t, "/a", "/b")
				m := w.start()
				w.create(m, "t", 0)
				w.append(w.create(m, "t", 1), 3)
				w.close(m, 1)
				registered, replicas := []kmeta.UUID{a}, map[TopicPartition]kmeta.UUID{tp: {}}
				switch source {
				case "registration":
					registered = append(registered, b)
				case "assignment":
					replicas[tp] = b
				}
				if source != "file" {
					storagetest.Must(t, w.fs.Remove("/a/"+knownDirsFile))
				}
				w.o.Dirs = []string{"/a"}
				for range 2 {
					m = w.start()
					storagetest.Must(t, m.CheckAssignments(registered, replicas))
					if _, err := m.CreateLog(tp, topicIDOf("t")); err == nil || !strings.Contains(err.Error(), "log.dirs.lost="+b.String()) {
						t.Fatalf("CreateLog: %v", err)
					}
					storagetest.Must(t, storagetest.ErrOf(m.CreateNewLog(TopicPartition{Topic: "new", Partition: 0}, topicIDOf("new"))))
					w.close(m, 1)
					registered = []kmeta.UUID{a}
				}
				want := Offset(0)
				switch remedy {
				case "configured":
					w.o.Dirs, want = []string{"/a", "/b"}, 3
				case "lost":
					w.o.LostDirs = []string{b.String()}
				case "replaced":
					w.o.Dirs = []string{"/a", "/b"}
					storagetest.Must(t, w.fs.RemoveAll("/b"), Format(w.fs, "/b", Meta{ClusterID: "test-cluster", NodeID: 1}, nil))
				case "moved":
					want = 3
					storagetest.Must(t, w.fs.Rename("/b/t-1", "/a/t-1"))
				}
				m = w.start()
				storagetest.Must(t, m.CheckAssignments(registered, replicas))
				if end := w.create(m, "t", 1).EndOffset(); end != want || len(m.missingDirs()) > 0 {
					t.Errorf("end offset %d, want %d; missing %v", end, want, m.missingDirs())
				}
			})
		}
	}
}
