package peer

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// versionAllowed is the highest version that brokers send each other at a metadata.version. Kafka ties only these two APIs
// to it, and negotiates the others.
func versionAllowed(key kmsg.Key, metadataVersion int16) (version int16) {
	var raisedAt []int16
	switch key {
	case kmsg.Fetch:
		version, raisedAt = 13, []int16{9, 10, 19, 21, 27}
	case kmsg.ListOffsets:
		version, raisedAt = 7, []int16{9, 21, 25, 29}
	default:
		return math.MaxInt16
	}
	for _, level := range raisedAt {
		if metadataVersion >= level {
			version++
		}
	}
	return version
}

// dropNewerTags resets the tagged fields that the request's version does not have. kmsg would encode them, and Kafka closes
// the connection on a tag that it knows from another version.
func dropNewerTags(req kmsg.Request) {
	switch r := req.(type) {
	case *kmsg.BrokerHeartbeatRequest:
		if r.Version < 2 {
			r.CordonedLogDirs = nil
		}
	case *kmsg.FetchRequest:
		if r.Version < 15 {
			r.ReplicaState = kmsg.NewFetchRequestReplicaState()
		}
		for _, t := range r.Topics {
			for i := 0; i < len(t.Partitions) && r.Version < 18; i++ {
				if t.Partitions[i].HighWatermark = math.MaxInt64; r.Version < 17 {
					t.Partitions[i].ReplicaDirectoryID = [16]byte{}
				}
			}
		}
	}
}
