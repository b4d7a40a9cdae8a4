package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

const blackoutTopic = "blackout"

// blackout cuts the power of all nodes while a topic without flushes is written, and loses a different tail on each. The partition must
// keep each acknowledged record that any disk still has. Other topics may lose records too, so this comes after their checks.
func (s *schedule) blackout() {
	guardtest.Expect(s.t, guard.LogCorrupt) // of a follower that was compacted by records which the election drops
	replicas := s.threeBrokers()
	s.must(s.create(blackoutTopic, replicas, "flush.messages=1000000", fmt.Sprint("min.insync.replicas=", 1+s.random.IntN(2))))
	acknowledged := map[int64]string{}
	for i := range 10 + s.random.IntN(30) {
		if offset, err := s.produce(s.leader(blackoutTopic), blackoutTopic, plain, fmt.Sprint(i)); err == nil {
			acknowledged[offset] = fmt.Sprint(i)
		}
		switch id := replicas[s.random.IntN(len(replicas))]; s.random.IntN(10) {
		case 0, 1: // the kernel writes back
			if s.node(id) != nil && s.replica(id, blackoutTopic) != nil && s.replica(id, blackoutTopic).Log() != nil {
				s.must(s.replica(id, blackoutTopic).Log().Flush())
			}
		case 2:
			if id == replicas[0] {
				s.kill(id)
				s.boot(id)
			}
		}
		time.Sleep(time.Duration(s.random.Int64N(int64(300 * time.Millisecond))))
	}
	excuseLostJobs := s.watchForLostJobs()
	s.cutPower(s.ids()...)

	var survived []stored
	for _, id := range replicas {
		survived = append(survived, s.onDisk(id, blackoutTopic)...)
	}
	for _, i := range s.random.Perm(len(s.hosts)) {
		s.boot(s.ids()[i])
		time.Sleep(time.Duration(s.random.Int64N(int64(10*time.Second) >> s.random.IntN(8))))
	}
	s.heal()
	excuseLostJobs()
	log := s.converged(blackoutTopic)
	for _, r := range survived {
		if acknowledged[r.offset] == r.value && !slices.Contains(log, r) {
			s.t.Fatalf("SAFETY: a disk had the acknowledged record %+v after the power cut, but the log is %+v", r, log)
		}
	}
}

// onDisk returns the records of a stopped broker's first segment, up to any damage.
func (c *cluster) onDisk(id int32, topic string) (records []stored) {
	data, err := vfs.ReadFile(c.hosts[id].fs, fmt.Sprintf("data/%s-0/%020d.log", topic, 0))
	if err != nil { // the power cut took the file
		return nil
	}
	for {
		b, err := record.FirstBatch(data)
		if err != nil {
			return records
		}
		more, _, err := decode(b)
		if err != nil || b.BaseOffset() != record.Offset(len(records)) {
			return records
		}
		records, data = append(records, more...), data[len(b):]
	}
}
