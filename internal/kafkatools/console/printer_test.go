package console

import (
	"bufio"
	"io"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/command"
)

type valueFormatter struct{}

func (valueFormatter) write(w io.Writer, r *kgo.Record) error {
	_, err := w.Write(r.Value)
	return err
}

// A smallDisk takes some bytes, and is then full.
type smallDisk struct{ room int }

func (d *smallDisk) Write(p []byte) (int, error) {
	if len(p) > d.room {
		return 0, syscall.ENOSPC
	}
	d.room -= len(p)
	return len(p), nil
}

func TestOnlyWrittenRecordsAreDone(t *testing.T) {
	done := 0
	c := &consolePrinter{
		env: command.Env{Stderr: io.Discard}, formatter: valueFormatter{}, out: bufio.NewWriter(&smallDisk{room: 3}),
		done: func(*kgo.Record, bool) { done++ },
	}
	records := []*kgo.Record{{Value: []byte("a")}, {Value: []byte("b")}}
	poll := kgo.Fetches{{Topics: []kgo.FetchTopic{{Partitions: []kgo.FetchPartition{{Records: records}}}}}}
	for _, wantStop := range []bool{false, true} {
		if stop, err := c.print(poll); stop != wantStop || err != nil || done != 2 {
			t.Fatalf("stop=%t, error %v, and %d records are done; want stop=%t and the 2 that fit", stop, err, done, wantStop)
		}
	}
}
