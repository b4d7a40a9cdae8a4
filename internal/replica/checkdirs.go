package replica

import (
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// CheckDirs tells the log manager which directories and replicas the metadata gives a broker, so that it recreates no partition
// whose directory is missing from log.dirs. Call it at startup, before a new registration replaces the directory ids.
func CheckDirs(logs *logdir.Manager, img *metadata.Image, brokerID int32) error {
	var registered []kmeta.UUID
	if b := img.Broker(brokerID); b != nil {
		registered = b.Directories
	}
	replicas := map[TopicPartition]kmeta.UUID{}
	for t := range img.Topics() {
		for n, p := range t.Partitions {
			if i := slices.Index(p.Replicas, brokerID); i >= 0 {
				replicas[TopicPartition{Topic: t.Name, Partition: int32(n)}] = p.Directories[i]
			}
		}
	}
	return logs.CheckAssignments(registered, replicas)
}
