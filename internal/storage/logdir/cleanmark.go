package logdir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// The clean shutdown file, or clean mark, shows that every log of its directory was flushed and closed, with trimmed
// indexes. A shutdown writes it last, and a start removes it first. It holds one JSON object without a newline:
//
//	{"version":0,"brokerEpoch":11}
//
// Old Kafka releases wrote "0" or nothing. The broker epoch is then unknown.
const (
	cleanMarkFile     = ".kafka_cleanshutdown"
	cleanMarkBytesMax = 4096
)

// readCleanMark reports whether dir has a clean shutdown file, and returns its broker epoch or -1.
func readCleanMark(fsys vfs.FS, dir string) (brokerEpoch int64, clean bool, err error) {
	b, err := logfile.ReadAtMost(fsys, path.Join(dir, cleanMarkFile), cleanMarkBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return -1, false, nil
	}
	if err != nil {
		return -1, false, err
	}
	return parseCleanMark(b), true, nil
}

func parseCleanMark(b []byte) (brokerEpoch int64) {
	var mark struct {
		Version     *int   `json:"version"`
		BrokerEpoch *int64 `json:"brokerEpoch"`
	}
	if json.Unmarshal(b, &mark) != nil || mark.Version == nil || *mark.Version != 0 || mark.BrokerEpoch == nil {
		return -1
	}
	return *mark.BrokerEpoch
}

// writeCleanMark is durable when it returns.
func writeCleanMark(fsys vfs.FS, dir string, brokerEpoch int64) error {
	content := fmt.Appendf(nil, `{"version":0,"brokerEpoch":%d}`, brokerEpoch)
	return vfs.WriteFile(fsys, path.Join(dir, cleanMarkFile), content)
}

// removeCleanMark is durable when it returns. If the file came back after a crash, the next start would trust unflushed
// bytes.
func removeCleanMark(fsys vfs.FS, dir string) error {
	err := fsys.Remove(path.Join(dir, cleanMarkFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fsys.SyncDir(dir)
}

// StillClean reports whether the last stop was clean, and no log has turned out to be shorter or missing since. Only then may a start
// that is cut short end with Close, which replaces the checkpoints that are the evidence of a loss. Call it while no log is being opened.
func (m *Manager) StillClean() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	unopened, anyLoaded := map[TopicPartition]bool{}, false
	for _, d := range m.dirs {
		switch {
		case d.metadataOnly || d.offline() != nil: // Close does not mark it
		case !d.clean:
			return false
		case d.loaded:
			anyLoaded = true
		default:
			for _, f := range d.found.live {
				unopened[f.tp] = true
			}
		}
	}
	for _, h := range m.logs {
		if h.loss.Kind != NoLoss {
			return false
		}
	}
	for tp := range m.storedWatermarks {
		missing := m.logs[tp] == nil && m.deferred[tp].dir == nil && !unopened[tp]
		if missing && anyLoaded { // a directory drops the entries of missing logs once it is loaded
			return false
		}
	}
	return true
}
