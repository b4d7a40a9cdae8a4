package node

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestRecordsOlderThanTheirRetentionGetOneWarning(t *testing.T) {
	log := &clitest.LockedBuffer{}
	c := dialNode(t, startWith(t, Options{FS: vfs.NewMem(), Log: slog.New(slog.NewTextHandler(log, nil)), Properties: local()}))
	old := time.Now().AddDate(-1, 0, 0).UnixMilli()
	for _, step := range []struct {
		topic     string
		configs   []string
		timestamp int64
		warnings  int // so far
	}{
		{"recent", nil, time.Now().Add(-time.Hour).UnixMilli(), 0},
		{"undated", nil, -1, 0},
		{"unlimited", []string{"retention.ms", "-1"}, old, 0},
		{"compacted", []string{"cleanup.policy", "compact"}, old, 0},
		{"dated-by-the-broker", []string{"message.timestamp.type", "LogAppendTime"}, old, 0},
		{"expired", nil, old, 1},
		{"expired-too", nil, old, 1},
	} {
		b := record.NewBuilder()
		b.Add(record.Record{Timestamp: step.timestamp, Key: []byte("k")})
		c.topic(step.topic, 1, step.configs...)
		c.put(step.topic, must.Get(b.Batch(nil)))
		if got := strings.Count(log.String(), "older than retention.ms"); got != step.warnings {
			t.Errorf("after topic %s the log has %d warnings, want %d", step.topic, got, step.warnings)
		}
	}
}
