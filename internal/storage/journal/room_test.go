package journal

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

// writeBurst adds three groups' worth of appends, one to each of many logs, and makes room after each.
func writeBurst(j *Journal) (streams []*Stream) {
	batch := make([]byte, LargeRoundBytes)
	for partition := range int32(3 * groupBytesMax / LargeRoundBytes) {
		s := j.Stream(TopicPartition{Topic: "t", Partition: partition}, NewToken(), idleOwner)
		s.Add(0, 1, batch)
		s.AwaitRoom()
		streams = append(streams, s)
	}
	return streams
}

func TestBurstFitsTheJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := openSlow(t)
		for i, s := range writeBurst(j) {
			if s.Sync(); s.Gap() != 0 || s.Durable(0) != 1 {
				t.Fatalf("log %d is durable below %d, and must fsync up to %d", i, s.Durable(0), s.Gap())
			}
		}
		must.Succeed(t, j.Close())
	})
}

// keeps J6
func TestHungFsyncHoldsUpAWriterOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := openSlow(t)
		j.turn <- struct{}{}
		began := time.Now()
		if streams := writeBurst(j); time.Since(began) != roomWaitMax || streams[len(streams)-1].Gap() != 1 {
			t.Errorf("the burst took %v, and its last log must fsync up to %d", time.Since(began), streams[len(streams)-1].Gap())
		}
		<-j.turn
		must.Succeed(t, j.Close())
	})
}

func TestBusyFollowsTheLoad(t *testing.T) {
	const logs, groups = 4, 20
	large := strings.Repeat("x", 2*busyGroupBytes/logs)
	withRig(t, logs, FileBytesMax, func(t *testing.T, r *rig) {
		for i, step := range []struct {
			text   string
			groups int
			busy   bool
		}{{"x", groups, false}, {large, 1, false}, {large, 2 * groups, true}, {"x", 1, true}, {"x", 2 * groups, false}} {
			for range step.groups {
				r.write(step.text)
			}
			if busy := r.streams[0].Busy(); busy != step.busy {
				t.Errorf("busy after step %d: %v", i, busy)
			}
		}
	})
}

func openSlow(t *testing.T) *Journal {
	disk := vfs.NewMem()
	must.Succeed(t, disk.MkdirAll("/a", 0o755))
	j, err := Open(Options{FS: slowFS{disk}, Dir: "/a", Log: slog.New(slog.DiscardHandler)})
	must.Succeed(t, err)
	return j
}
