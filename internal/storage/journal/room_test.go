package journal

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

// writeBurst adds three groups' worth of appends, and makes room after each. It returns the end offset.
func writeBurst(s *Stream) (end Offset) {
	batch := make([]byte, appendBytesMax)
	for ; end < 3*groupBytesMax/appendBytesMax; end++ {
		s.Add(end, end+1, batch)
		s.AwaitRoom()
	}
	return end
}

func TestBurstFitsTheJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, s := openSlow(t)
		end := writeBurst(s)
		if s.Sync(); s.Gap() != 0 || s.Durable(0) != end {
			t.Errorf("of %d appends %d are durable, and the log must fsync up to %d", end, s.Durable(0), s.Gap())
		}
		must.Succeed(t, j.Close())
	})
}

// keeps J6
func TestHungFsyncHoldsUpAWriterOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, s := openSlow(t)
		j.turn <- struct{}{}
		began := time.Now()
		if end := writeBurst(s); time.Since(began) != roomWaitMax || s.Gap() != end {
			t.Errorf("the burst took %v, and the log must fsync %d of %d appends", time.Since(began), s.Gap(), end)
		}
		<-j.turn
		must.Succeed(t, j.Close())
	})
}

func openSlow(t *testing.T) (*Journal, *Stream) {
	disk := vfs.NewMem()
	must.Succeed(t, disk.MkdirAll("/a", 0o755))
	j, err := Open(Options{FS: slowFS{disk}, Dir: "/a", Log: slog.New(slog.DiscardHandler)})
	must.Succeed(t, err)
	return j, j.Stream(TopicPartition{Topic: "t"}, NewToken(), Owner{Flush: func() error { return nil }, Changed: func() {}})
}
