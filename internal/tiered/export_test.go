package tiered

import (
	"time"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// PluginRecords are the records of a Kafka plug-in's upload of offset 0 of a topic's first partition.
func PluginRecords(topic string, id kmeta.UUID) (started, finished []byte) {
	p, s := namedPartition{storage.TopicPartition{Topic: topic}, id}, remotelog.Segment{End: 1}
	return (&event{segmentRecord, p, s, copyStarted}).encode(1, time.Now()), (&event{updateRecord, p, s, copyFinished}).encode(1, time.Now())
}
