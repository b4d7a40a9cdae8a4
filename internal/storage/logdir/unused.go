package logdir

import (
	"bytes"
	"errors"
	"path"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/checkpoint"
)

// A new log enters the checkpoint of high watermarks before it takes a record. After a crash, that tells a log whose creation was
// interrupted from one that is lost.

// MarkUsed durably lists those of the logs that the checkpoint lacks. Call it before their first append.
func (lt *logTable) MarkUsed(partitions []TopicPartition) (err error) {
	dirs := map[*dataDir]bool{}
	for _, tp := range partitions {
		if h := lt.managed(tp); h != nil && h.watermark.CompareAndSwap(-1, 0) {
			dirs[h.dir] = true
		}
	}
	for d := range dirs {
		err = errors.Join(err, lt.writeHighWatermarks(d))
	}
	return err
}

// Unused reports whether the last run ended before the partition's log could take a record. Call it before CreateLog.
func (m *Manager) Unused(tp TopicPartition) bool {
	if !m.knowsUsedLogs || len(m.missingDirs()) > 0 || m.Shortfall(tp).HighWatermark >= 0 {
		return false
	}
	l := m.Log(tp)
	return l == nil || (l.EndOffset() == 0 && !l.LossMarked())
}

// listUsedLogs reports whether the start has found a valid checkpoint of high watermarks in every directory.
func listUsedLogs(dirs []*dataDir) bool {
	for _, d := range dirs {
		if d.offline() != nil {
			return false
		}
		if d.metadataOnly || len(d.checkpoints[highWatermarks].entries) > 0 {
			continue
		}
		content, err := vfs.ReadFile(d.fs, path.Join(d.path, checkpoint.HighWatermarkFile))
		if err != nil || !bytes.Equal(content, checkpoint.AppendOffsets(nil, nil)) {
			return false
		}
	}
	return true
}
