package replica

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// forFollower notes the follower's progress, and reads up to the end of the log.
func (read *partitionRead) forFollower() (Fetched, error) {
	r, err := read.begin()
	if err != nil || r.Diverges {
		return r, err
	}
	if err := read.recordFollower(); err != nil {
		return Fetched{}, err
	}
	p := read.partition
	r.HighWatermark = p.HighWatermark() // this fetch may have raised it
	if read.Offset < read.options.Limit && p.Throttled(read.reader.BrokerID) {
		return r, nil
	}
	read.options.TrustWritten = true // a follower checks each CRC itself
	return read.addBatches(r)
}

// recordFollower tells the leader, once for each request, how far a follower's log matches its own.
func (read *partitionRead) recordFollower() error {
	if *read.Recorded {
		return nil
	}
	*read.Recorded = true
	reader, p, log := read.reader, read.partition, read.log
	switch assigned := slices.Contains(p.Metadata().Replicas, reader.BrokerID); {
	case !assigned && read.LeaderEpoch >= 0:
		return kerr.UnknownLeaderEpoch
	case !assigned:
		return kerr.NotLeaderForPartition
	case read.Offset < log.StartOffset() || read.Offset > log.EndOffset():
		return kerr.OffsetOutOfRange
	case read.Offset < log.LocalStartOffset():
		return kerr.OffsetMovedToTieredStorage
	}
	return p.RecordFetch(FollowerFetch{
		BrokerID: reader.BrokerID, BrokerEpoch: reader.BrokerEpoch, LeaderEpoch: read.epoch,
		Offset: read.Offset, LogStart: read.LogStart, Time: reader.Received, Linger: reader.Linger,
	})
}
