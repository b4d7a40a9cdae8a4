package metadata

import "time"

// RestoreConfig, among the configs of a CreateTopics request, creates the topic closed. Its value is the origin. It is never
// stored as a topic config, and Kafka's controller refuses it.
const RestoreConfig = "quire.restore"

// Restoring reports whether a topic, which may be nil, is closed for a restore.
func (i *Image) Restoring(t *Topic) (origin string, closed bool) {
	if t == nil {
		return "", false
	}
	return i.Config(BrokerResource, "", RestoreKey(t.ID))
}

// LastBackup returns the point in time that the last good backup holds.
func (i *Image) LastBackup() (time.Time, bool) {
	return time.UnixMilli(i.state.lastBackupMs), i.state.hasBackup
}
