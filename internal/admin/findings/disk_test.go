package findings

import (
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

func TestForeignGrowthBlamesNoTopic(t *testing.T) {
	for _, foreign := range []bool{false, true} {
		d := Disk{DiskState: logdir.DiskState{Filling: true, FullIn: time.Hour, Foreign: foreign}, Fastest: []logdir.TopicGrowth{{Topic: "orders"}}}
		got := fmt.Sprint(d.Check())
		if strings.Contains(got, "not Quire's") != foreign || strings.Contains(got, "orders") == foreign || strings.Contains(got, "retention") == foreign {
			t.Errorf("foreign %v: %s", foreign, got)
		}
	}
}

func TestALogThatWaitsForRoomIsNotCalledCorrupt(t *testing.T) {
	for cause, want := range map[error]Kind{syscall.ENOSPC: DiskUnavailable, syscall.EMFILE: DiskUnavailable, io.ErrUnexpectedEOF: Corruption} {
		if f := FailedLog(storage.TopicPartition{Topic: "t"}, 1, cause); f.Kind != want || strings.Contains(f.Fix, "verify") != (want == Corruption) {
			t.Errorf("%v: %+v", cause, f)
		}
	}
}
