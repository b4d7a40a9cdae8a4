package serverconfig

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/journal"
)

// JournalAdvice says what to do about a journal that is waiting.
const JournalAdvice = "start Quire on this directory and stop it cleanly, " +
	"or Kafka and older releases of Quire lose the records that only the journal has"

// InUse reports whether a node holds the lock of a log directory. It creates no file.
func InUse(dir string) bool {
	name := filepath.Join(dir, ".lock")
	if _, err := os.Stat(name); err != nil {
		return false
	}
	lock, err := vfs.OS().Lock(name)
	if err == nil {
		lock.Close()
	}
	return errors.Is(err, vfs.ErrLocked)
}

// JournalWaiting reports whether a stopped node has left a journal in a log directory. A running node's journal does not count.
func JournalWaiting(dir string) (bool, error) {
	waiting, err := journal.Waiting(vfs.OS(), dir)
	return waiting && !InUse(dir), err
}
