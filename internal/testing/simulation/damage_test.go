package simulation

import (
	"bytes"
	"os"
	"path"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// scrubOften also makes the scrub race with truncation, compaction, erasure and uploads.
const scrubOften = "log.scrub.interval.ms=10000"

// damageSegment overwrites some bytes in a closed segment of a leader or a follower, and waits for the repair.
// It uses the pipeline's topic, because no consumer reads that, and the check of its replicas comes later.
func (s *schedule) damageSegment() {
	s.heal()
	index := s.random.Int32N(pipelinePartitions)
	replicas := s.partitionAt(pipelineTopic, index).Replicas
	id := replicas[s.random.IntN(len(replicas))]
	own := s.openLogs(pipelineTopic, index)[id]
	segments := own.log.LogSegments()
	n := s.random.IntN(len(segments))
	if n+1 == len(segments) || segments[n+1].BaseOffset() > own.partition.HighWatermark() || segments[n].Size() == 0 {
		return
	}
	s.must(own.log.Flush())
	files := s.hosts[id].fs
	name := path.Join("data", storage.TopicPartition{Topic: pipelineTopic, Partition: index}.String(),
		logfile.Name(segments[n].BaseOffset(), logfile.LogSuffix))
	intact, err := vfs.ReadFile(files, name)
	s.must(err)

	at := s.random.IntN(len(intact))
	damaged := bytes.Clone(intact[at:min(at+1+s.random.IntN(200), len(intact))])
	for i := range damaged {
		damaged[i] ^= 0x55 // 0xff could turn only a leader epoch from 0 into -1, which a batch may have
	}
	guardtest.Expect(s.t, guard.LogCorrupt, guard.CopyAgain)
	s.log.Info("SIMULATION: damage a segment", "node", id, "file", name, "position", at, "bytes", len(damaged))
	f, err := files.OpenFile(name, os.O_RDWR, 0)
	s.must(err)
	s.must(errorOf(f.WriteAt(damaged, int64(at))))
	s.must(f.Close())
	// A pass of the scrub asks another replica about each segment in turn, and the logs grow meanwhile.
	limit := livenessLimit + s.net.roundTrips(2*s.countSegments(id))
	s.awaitWithin(limit, "the segment is repaired", func() bool {
		time.Sleep(200 * time.Millisecond)
		now, _ := vfs.ReadFile(files, name) // it is absent for a moment during a repair
		return bytes.Equal(now, intact) || own.partition.Gone()
	})
}

func (c *cluster) countSegments(id int32) (count int64) {
	for _, p := range c.node(id).Replicas().Partitions() {
		if log := p.Log(); log != nil {
			count += int64(len(log.LogSegments()))
		}
	}
	return count
}
