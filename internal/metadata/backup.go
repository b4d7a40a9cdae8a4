package metadata

import (
	"strconv"
	"strings"
	"time"
)

// The cluster's default broker configs that hold the state of backups and restores, and their prefix.
const (
	backupStatePrefix = "backup.state."
	// LastBackupKey is the time of the last good backup, in ms.
	LastBackupKey = "backup.state.last.ms"
	// RestorePrefix and a topic id make the key that keeps a topic closed. Its value, the origin, is the restore's own note.
	RestorePrefix = backupStatePrefix + "restore."
)

// RestoreConfig, among the configs of a CreateTopics request, creates the topic closed. Its value is the origin. It is never
// stored as a topic config, and the controllers of Kafka and of older releases refuse it.
const RestoreConfig = "quire.restore"

// RestoreKey names the config that keeps a topic closed.
func RestoreKey(id UUID) string { return RestorePrefix + id.String() }

// Restoring reports whether a topic, which may be nil, is closed for a restore.
func (i *Image) Restoring(t *Topic) (origin string, closed bool) {
	if t == nil {
		return "", false
	}
	return i.Config(BrokerResource, "", RestoreKey(t.ID))
}

// LastBackup returns the point in time that the last good backup holds.
func (i *Image) LastBackup() (time.Time, bool) {
	text, _ := i.Config(BrokerResource, "", LastBackupKey)
	ms, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return time.UnixMilli(ms), err == nil
}
