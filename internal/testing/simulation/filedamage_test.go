package simulation

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// TestDamageHistories checks both halves of a promise. Whatever happens to the files or the clock of one node, a replicated topic loses
// nothing, shows nothing wrong, and repairs itself. When records are lost all the same, the cluster says which.
func TestDamageHistories(t *testing.T) {
	bounds := seeds.Bounds{metRepair: seeds.AtLeast(0.35), lostBeginning: seeds.AtLeast(0.15), exceptMovedBatch: seeds.AtMost(0.05)}
	simulateSeeds(t, seeds.Plan{Default: 3, CI: 16, Long: 100, Failed: []uint64{19, 30, 59, 64}}, bounds, runDamageSchedule)
}

const (
	metRepair        = "a replica is read while it is damaged"
	lostBeginning    = "remove the list and the first segment"
	exceptMovedBatch = "a batch has moved within a gap, and is served"
)

// Further topics of the damage schedule, beside compactedTopic and tieredTopic. soloTopic has one replica.
const transactionalTopic, plainTopic, soloTopic = "transactional", "plain", "solo"

var replicatedTopics = []string{transactionalTopic, compactedTopic, tieredTopic, plainTopic}

// A damageSchedule writes only between its faults, so it knows exactly what each topic must hold.
type damageSchedule struct {
	*cluster
	want     map[string][]stored // what a read_committed consumer gets; only offset, key and value are set
	possible map[string][]stored // what it may get too, because a write with an unknown outcome was repeated
	moved    []stored            // see allowMoveWithinGap
	logStart map[string]int64
	written  int
	offset   int64 // that the group has committed
}

func newDamageSchedule(c *cluster) *damageSchedule {
	s := &damageSchedule{cluster: c, want: map[string][]stored{}, possible: map[string][]stored{}, logStart: map[string]int64{}}
	settings := slices.Concat(shrinkingSettings[tieredTopic], []string{
		"log.cleaner.enable=true", "log.cleaner.backoff.ms=3000", "leader.imbalance.check.interval.seconds=5",
		"log.index.interval.bytes=200", "log.scrub.interval.ms=30000",
	})
	if c.random.IntN(2) == 0 {
		settings = append(settings, "log.flush.interval.messages=1")
	}
	c.must(c.remote.MkdirAll("/store", 0o755))
	c.launch(3, settings...)
	c.heal()
	c.createCoordinators()
	for topic, configs := range map[string][]string{
		compactedTopic: {"cleanup.policy=compact", "delete.retention.ms=1000", "min.cleanable.dirty.ratio=0.01"},
		tieredTopic:    {"remote.storage.enable=true", "local.retention.ms=15000"}, transactionalTopic: nil,
	} {
		c.must(c.create(topic, []int32{2, 3, 1}, configs...))
	}
	c.must(c.createPartitions(plainTopic, [][]int32{{2, 3, 1}, {2, 3, 1}}))
	c.must(c.create(soloTopic, []int32{2}))
	c.heal()
	s.write()
	return s
}

func runDamageSchedule(c *cluster) {
	s := newDamageSchedule(c)
	for range 4 {
		s.write()
		if *clockSteps {
			s.runClockAhead(s.anyBrokerID())
		}
		s.damageOneNode()
	}
	s.damageTheOriginalOfAStray()
	s.damageEveryReplica()
	s.cutEveryReplica()
}

func (s *damageSchedule) anyBrokerID() int32 { return []int32{1, 2, 2, 3}[s.random.IntN(4)] }

// write adds some segments to each topic, which the replicas do not all begin at the same offsets.
func (s *damageSchedule) write() {
	for range 3 {
		s.transact()
		for _, topic := range []string{compactedTopic, tieredTopic, plainTopic, soloTopic} {
			for range 2 + s.random.IntN(4) {
				s.written++
				key, value := fmt.Sprint("k", s.random.IntN(12)), strings.Repeat(fmt.Sprint(s.written, "."), 1+s.random.IntN(60))
				if topic == compactedTopic && s.random.IntN(4) == 0 {
					value = ""
				}
				s.want[topic] = append(s.want[topic], s.produceUntilAcknowledged(topic, plain, key, value))
			}
		}
		s.offset++
		s.await("the group has committed", func() bool {
			return s.commit(s.leader(coordinator.OffsetsTopic), "g", plainTopic, s.offset) == nil
		})
		for _, id := range s.ids() {
			for _, topic := range s.topicsOn(id) {
				if s.random.IntN(4) > 0 {
					s.must(s.replica(id, topic).Log().Roll())
				}
			}
		}
	}
	s.transact()
	if topic := []string{transactionalTopic, plainTopic, ""}[s.random.IntN(3)]; len(s.want[topic]) > 3 {
		s.logStart[topic], s.want[topic] = s.want[topic][2].offset, s.want[topic][2:]
		s.deleteRecords(topic, s.logStart[topic])
	}
	time.Sleep(3 * time.Second) // bytes that were just written are sent unread
}

func (s *damageSchedule) topicsOn(id int32) []string {
	topics := append([]string{coordinator.OffsetsTopic, coordinator.TransactionsTopic}, replicatedTopics...)
	if s.replica(id, soloTopic) != nil {
		topics = append(topics, soloTopic)
	}
	return topics
}

// produceUntilAcknowledged repeats a write that fails. Without a producer id, each attempt may leave a record before the last one's.
func (s *damageSchedule) produceUntilAcknowledged(topic string, p producer, key, value string) stored {
	var offset, attempts int64
	s.await(topic+" takes a write", func() bool {
		var err error
		offset, err = s.produce(s.leader(topic), topic, p, key+"="+value)
		attempts++
		responseLost := s.random.IntN(40) == 0
		return err == nil && !responseLost
	})
	for earlier := int64(1); earlier < attempts && p.id < 0; earlier++ {
		s.possible[topic] = append(s.possible[topic], stored{offset: offset - earlier, key: key, value: value})
	}
	return stored{offset: offset, key: key, value: value}
}

func (s *damageSchedule) transact() {
	var p producer
	s.await("a transaction begins", func() bool {
		var err error
		p, err = s.initProducer(s.leader(coordinator.TransactionsTopic), new("t"))
		return err == nil
	})
	var records []stored
	for ; p.sequence < 3; p.sequence++ {
		s.written++
		value := strings.Repeat(fmt.Sprint(s.written, "."), 30)
		records = append(records, s.produceUntilAcknowledged(transactionalTopic, p, "k", value))
		if id := s.anyBrokerID(); s.random.IntN(6) == 0 { // so that a transaction spans segments
			s.must(s.replica(id, transactionalTopic).Log().Roll())
		}
	}
	commit := s.random.IntN(2) == 0
	s.await("the transaction ends", func() bool {
		ending := p
		return s.endTransaction(s.leader(coordinator.TransactionsTopic), &ending, commit) == nil
	})
	if commit {
		s.want[transactionalTopic] = append(s.want[transactionalTopic], records...)
	}
}

// runClockAhead sets one clock beyond the retention of records and of committed offsets, for a while.
func (s *damageSchedule) runClockAhead(id int32) {
	guardtest.Require(s.t, guard.ClockAhead)
	s.log.Info("SIMULATION: the wall clock is a month ahead", "node", id)
	s.hosts[id].clockOffset.Store(int64(30 * 24 * time.Hour))
	time.Sleep([]time.Duration{5 * time.Second, 11 * time.Minute}[s.random.IntN(8)/7])
	s.hosts[id].clockOffset.Store(0)
	time.Sleep(time.Second)
	s.awaitRepair()
}

// damageOneNode damages files of a node that runs, was stopped or was killed.
func (s *damageSchedule) damageOneNode() {
	guardtest.Expect(s.t, guardtest.DamagedFiles...)
	id := s.anyBrokerID()
	topics := s.topicsOn(id)
	switch s.random.IntN(3) {
	case 0:
		s.stop(id)
	case 1:
		s.kill(id)
	}
	if s.random.IntN(8) == 0 {
		s.removeListAndFirstSegment(id, replicatedTopics[s.random.IntN(len(replicatedTopics))])
	}
	for range 1 + s.random.IntN(4) {
		topic := topics[s.random.IntN(len(topics))]
		if name := s.chooseFile(id, topic); name != "" {
			s.damageFile(id, name)
		}
		if topic != soloTopic && s.random.IntN(6) == 0 {
			s.damageFile(id, "data/"+topic+"-0/"+logfile.SegmentList)
		}
	}
	if s.node(id) != nil && s.random.IntN(2) == 0 {
		s.awaitRepair()
		s.stop(id) // what it has served from an open descriptor must be on its disk
	}
	s.start(id)
	s.awaitRepair()
	s.checkNoLoss()
	s.forgetMoves()
}

// forgetMoves ends the exception for the moved records that no replica has any longer.
func (s *damageSchedule) forgetMoves() {
	s.moved = slices.DeleteFunc(s.moved, func(moved stored) bool {
		return !slices.ContainsFunc(s.ids(), func(id int32) bool {
			same := func(r stored) bool { return r.offset == moved.offset && r.value == moved.value }
			return slices.ContainsFunc(s.logOf(id, compactedTopic), same)
		})
	})
}

func (s *damageSchedule) checkNoLoss() {
	for _, l := range s.image().Losses() {
		if l.Topic != soloTopic {
			s.t.Fatalf("SAFETY: damage on one node is reported as a loss: %+v", l)
		}
	}
}

func (s *damageSchedule) removeListAndFirstSegment(id int32, topic string) {
	dir := logfile.NewDir(s.hosts[id].fs, "data/"+topic+"-0")
	inventory, err := logfile.TakeInventory(dir)
	s.must(err)
	if len(inventory.Segments) > 1 {
		s.log.Info("SIMULATION: "+lostBeginning, "node", id, "topic", topic)
		s.must(dir.Remove(logfile.SpareList))
		s.must(errors.Join(dir.Remove(logfile.SegmentList), dir.Remove(logfile.Name(inventory.Segments[0].Base, logfile.LogSuffix))))
	}
}

// damageTheOriginalOfAStray gives a broker a stray copy of a topic with one replica, in which a batch is corrupt.
// The stray must stay until that batch is intact again.
func (s *damageSchedule) damageTheOriginalOfAStray() {
	const topic, leader, other = "original", 2, 3
	s.must(s.create(topic, []int32{leader}))
	name := "data/" + topic + "-0/" + logfile.Name(0, logfile.LogSuffix)
	for range 3 {
		s.produceUntilAcknowledged(topic, plain, "k", "in a stray too")
	}
	intact, err := vfs.ReadFile(s.hosts[leader].fs, name)
	s.must(err)
	var batches []record.Batch
	for rest := intact; len(rest) > 0; rest = rest[len(batches[len(batches)-1]):] {
		b, err := record.FirstBatch(rest)
		s.must(err)
		batches = append(batches, b)
	}
	size, corrupt := len(batches[0]), slices.Clone(intact)
	corrupt[size*s.random.IntN(len(batches))+record.HeaderSize+s.random.IntN(size-record.HeaderSize)] ^= 1
	s.overwrite(leader, name, corrupt)
	dir := s.plantStray(other, topic, batches...)
	s.strays(other)
	time.Sleep(severalSweeps)
	if !slices.Contains(s.leftovers(other), dir) {
		s.t.Fatalf("SAFETY: stray I5: broker %d has removed the only intact copy of a batch", other)
	}
	s.overwrite(leader, name, intact)
	s.awaitWithin(10*time.Minute, "the stray is removed", func() bool {
		time.Sleep(time.Second)
		return !slices.Contains(s.leftovers(other), dir)
	})
}

var offsetCheckpoints = []string{
	checkpoint.LogStartFile, checkpoint.RecoveryPointFile, checkpoint.HighWatermarkFile, checkpoint.CleanerFile,
}

// chooseFile returns a file of a topic or of the log directory, most often a segment.
func (s *damageSchedule) chooseFile(id int32, topic string) string {
	dir := "data/" + topic + "-0"
	inventory, err := logfile.TakeInventory(logfile.NewDir(s.hosts[id].fs, dir))
	s.must(err)
	segments := inventory.Segments
	if topic == soloTopic { // a crash explains the loss of its end, and what a running node wrote there is sent unread
		if segments = slices.DeleteFunc(segments, func(f logfile.SegmentFile) bool { return f.Listed == nil }); s.node(id) != nil {
			return ""
		}
	}
	switch kind := s.random.IntN(10); {
	case kind == 0:
		return "data/" + offsetCheckpoints[s.random.IntN(len(offsetCheckpoints))]
	case kind < 4:
		if name := inventory.Entries[s.random.IntN(len(inventory.Entries))].Name(); name != logfile.PartitionMetadata &&
			!strings.HasSuffix(name, logfile.LogSuffix) {
			return dir + "/" + name
		}
	}
	if len(segments) == 0 {
		return ""
	}
	return dir + "/" + logfile.Name(segments[s.random.IntN(len(segments))].Base, logfile.LogSuffix)
}

// damageFile changes a file in place, so that a running node sees it.
func (s *damageSchedule) damageFile(id int32, name string) {
	files := s.hosts[id].fs
	content, err := vfs.ReadFile(files, name)
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	s.must(err)
	at := s.random.IntN(max(len(content), 1))
	kinds := []string{"remove", "remove with its indexes", "empty", "cut", "cut between batches", "zero", "flip", "flip a header", "append"}
	kind := kinds[s.random.IntN(len(kinds))]
	s.log.Info("SIMULATION: damage", "node", id, "file", name, "kind", kind, "position", at, "size", len(content))
	boundary := 0
	for e, err := record.FirstEntry(content); err == nil && boundary+len(e) <= at; e, err = record.FirstEntry(content[boundary:]) {
		boundary += len(e)
	}
	switch {
	case kind == "remove with its indexes" && strings.HasSuffix(name, logfile.LogSuffix):
		for _, suffix := range append(logfile.SegmentSuffixes[:], logfile.SnapshotSuffix) {
			s.must(files.RemoveAll(strings.TrimSuffix(name, logfile.LogSuffix) + suffix))
		}
		return
	case strings.HasPrefix(kind, "remove"), len(content) == 0:
		s.must(files.Remove(name))
		return
	case kind == "empty":
		content = nil
	case kind == "cut":
		content = content[:at]
	case kind == "cut between batches":
		content = content[:boundary]
	case kind == "zero":
		clear(content[at:min(at+1+s.random.IntN(600), len(content))])
	case kind == "flip":
		content[at] ^= 1 << s.random.IntN(8)
	case kind == "flip a header":
		const outsideTheCRC = 17
		content[min(boundary+s.random.IntN(outsideTheCRC), len(content)-1)] ^= 1 << s.random.IntN(7)
		if path.Dir(name) == "data/"+compactedTopic+"-0" {
			s.allowMoveWithinGap(id, name, content)
		}
	case kind == "append":
		content = append(content, bytes.Repeat([]byte{0x5a}, 1+s.random.IntN(100))...)
	}
	s.overwrite(id, name, content)
}

// allowMoveWithinGap accepts the records of the compacted topic at the offsets that a changed segment gives them, if those still ascend
// and lie within the segment. No checksum covers a base offset, so nothing can show that a batch has moved within a gap.
func (s *damageSchedule) allowMoveWithinGap(id int32, name string, content []byte) {
	base, suffix, named := logfile.ParseName(path.Base(name))
	records, end, err := decode(content)
	if !named || suffix != logfile.LogSuffix || err != nil {
		return
	}
	inventory, err := logfile.TakeInventory(logfile.NewDir(s.hosts[id].fs, path.Dir(name)))
	s.must(err)
	if slices.ContainsFunc(inventory.Segments, func(f logfile.SegmentFile) bool { return base < f.Base && int64(f.Base) < end }) {
		return
	}
	next := int64(base)
	for _, r := range records {
		if r.offset < next {
			return
		}
		next = r.offset + 1
	}
	for _, r := range records {
		s.moved = append(s.moved, stored{offset: r.offset, key: r.key, value: r.value})
	}
}

func (s *damageSchedule) overwrite(id int32, name string, content []byte) {
	guardtest.Expect(s.t, guardtest.DamagedFiles...)
	f, err := s.hosts[id].fs.OpenFile(name, os.O_RDWR, 0)
	s.must(err)
	s.must(errors.Join(f.Truncate(int64(len(content))), errorOf(f.WriteAt(content, 0)), f.Close()))
}

// awaitRepair reads from every replica until each has returned everything, and checks every answer on the way.
func (s *damageSchedule) awaitRepair() {
	s.t.Helper()
	var why error
	defer func() {
		if s.t.Failed() {
			s.t.Log("the last obstacle:", why)
		}
	}()
	s.awaitWithin(3*time.Minute, "every replica serves every record", func() bool {
		why = nil
		for _, topic := range append([]string{soloTopic}, replicatedTopics...) {
			for _, id := range s.partition(topic).Replicas {
				why = errors.Join(why, s.readAll(id, topic))
			}
		}
		offset, err := s.committed(s.leader(coordinator.OffsetsTopic), "g", plainTopic)
		if err == nil && offset != s.offset {
			s.t.Fatalf("SAFETY: the group has committed %d, and is told %d", s.offset, offset)
		}
		if why = errors.Join(why, err, s.checkFiles()); why != nil {
			time.Sleep(500 * time.Millisecond)
		}
		return why == nil && s.healthy()
	})
}

// checkFiles returns an error while a log has a segment that is known to be damaged, or whose file is not as it should be.
func (s *damageSchedule) checkFiles() error {
	for _, id := range s.ids() {
		for _, topic := range s.topicsOn(id) {
			p := s.replica(id, topic)
			if !p.Whole() {
				s.note(metRepair)
				return fmt.Errorf("broker %d has not repaired %s", id, topic)
			}
			if topic == coordinator.OffsetsTopic || topic == coordinator.TransactionsTopic {
				if _, err := readLog(p.Log(), p.Log().StartOffset()); err != nil {
					return err
				}
			}
			for _, segment := range p.Log().LogSegments() {
				info, err := s.hosts[id].fs.Stat(path.Join(p.Log().Dir(), segment.FileName()))
				if err != nil || info.Size() < segment.Size() {
					return fmt.Errorf("broker %d lacks bytes of %s of %s", id, segment.FileName(), topic)
				}
			}
		}
	}
	return nil
}

// readAll reads a topic from one replica as a read_committed consumer. An error of the broker is no fault; wrong records are.
func (s *damageSchedule) readAll(id int32, topic string) error {
	s.t.Helper()
	want := s.want[topic]
	var got []stored
	for offset, end := s.logStart[topic], int64(-1); offset != end; {
		r, err := s.fetch(id, topic, offset, func(req *kmsg.FetchRequest) {
			req.IsolationLevel, req.Topics[0].Partitions[0].PartitionMaxBytes = 1, 1+s.random.Int32N(3000)
		})
		if errors.Is(err, kerr.CorruptMessage) {
			s.t.Fatalf("SAFETY: broker %d answers a consumer of %s with an error that it does not retry", id, topic)
		}
		if err != nil {
			return fmt.Errorf("%s at %d on broker %d: %w", topic, offset, id, err)
		}
		records, next, err := decode(r.RecordBatches)
		if err != nil || r.LogStartOffset != s.logStart[topic] {
			s.t.Fatalf("SAFETY: broker %d has %s from %d on, not %d, or sends damaged bytes: %v",
				id, topic, r.LogStartOffset, s.logStart[topic], err)
		}
		for _, r := range withoutAborted(records, r.AbortedTransactions) {
			if r.offset >= offset {
				got = append(got, stored{offset: r.offset, key: r.key, value: r.value})
			}
		}
		if end = r.HighWatermark; next <= offset && offset != end {
			return fmt.Errorf("%s on broker %d has nothing at %d yet", topic, id, offset)
		}
		offset = max(offset, next)
		if leader := s.leader(topic); offset == end && (leader < 0 || r.HighWatermark < int64(s.replica(leader, topic).Log().EndOffset())) {
			return fmt.Errorf("%s on broker %d is behind", topic, id)
		}
	}
	for _, r := range got {
		switch {
		case slices.Contains(want, r), slices.Contains(s.possible[topic], r):
		case topic == compactedTopic && slices.Contains(s.moved, r):
			s.note(exceptMovedBatch)
		default:
			s.t.Fatalf("SAFETY: broker %d shows %+v in %s, which was not written or was aborted", id, r, topic)
		}
	}
	if topic == compactedTopic {
		if !maps.Equal(table(got), table(want)) {
			s.t.Fatalf("SAFETY: broker %d shows the table %v, want %v", id, table(got), table(want))
		}
		return nil
	}
	for _, r := range want {
		switch has, reported := slices.Contains(got, r), s.reportedLost(topic, r.offset); {
		case has && reported:
			s.t.Fatalf("SAFETY: offset %d of %s is reported as lost, but broker %d has it", r.offset, topic, id)
		case !has && !reported && topic != soloTopic && topic != plainTopic:
			s.t.Fatalf("SAFETY: broker %d skips offset %d of %s", id, r.offset, topic)
		case !has && !reported:
			time.Sleep(2 * time.Second) // the report is on its way to the controller
			if !s.reportedLost(topic, r.offset) {
				s.t.Fatalf("SAFETY: broker %d skips offset %d of %s, and no loss is reported", id, r.offset, topic)
			}
		}
	}
	return nil
}

func table(records []stored) map[string]string {
	values := map[string]string{}
	for _, r := range records {
		values[r.key] = r.value
	}
	maps.DeleteFunc(values, func(_, value string) bool { return value == "" })
	return values
}

func (s *damageSchedule) reportedLost(topic string, offset int64) bool {
	return slices.ContainsFunc(s.image().Losses(), func(l metadata.StoredLoss) bool {
		return l.Topic == topic && int64(l.From) <= offset && offset < int64(l.To)
	})
}

// damageEveryReplica removes a closed segment from each replica. Only the offsets that all three had there may be lost.
func (s *damageSchedule) damageEveryReplica() {
	s.stop(s.ids()...)
	want := s.want[plainTopic]
	target := record.Offset(want[s.random.IntN(len(want))].offset)
	from, to := record.Offset(0), record.Offset(1<<62)
	for _, id := range s.ids() {
		inventory, err := logfile.TakeInventory(logfile.NewDir(s.hosts[id].fs, "data/"+plainTopic+"-0"))
		s.must(err)
		near := target + record.Offset(s.random.IntN(3))
		holds := func(f logfile.SegmentFile) bool { return f.Listed != nil && f.Base <= near && near < f.Listed.End }
		at := slices.IndexFunc(inventory.Segments, holds)
		if at < 0 {
			to = 0
			continue
		}
		gone := inventory.Segments[at].Listed
		from, to = max(from, gone.Base), min(to, gone.End)
		s.log.Info("SIMULATION: remove a segment", "node", id, "from", gone.Base, "to", gone.End)
		s.must(s.hosts[id].fs.Remove("data/" + plainTopic + "-0/" + logfile.Name(gone.Base, logfile.LogSuffix)))
	}
	s.start(s.ids()...)
	s.awaitRepair()
	for _, r := range want {
		if lost := from <= record.Offset(r.offset) && record.Offset(r.offset) < to; lost != s.reportedLost(plainTopic, r.offset) {
			s.t.Fatalf("SAFETY: no replica has the offsets [%d, %d), but the losses are %+v", from, to, s.image().Losses())
		}
	}
}

// cutEveryReplica removes the last committed record of a topic from all replicas, which the status must then say.
func (s *damageSchedule) cutEveryReplica() {
	guardtest.Expect(s.t, guardtest.DamagedFiles...)
	s.produceUntilAcknowledged(tieredTopic, plain, "k", "the last")
	time.Sleep(time.Second)
	s.stop(s.ids()...)
	for _, id := range s.ids() {
		s.damage(id, tieredTopic+"-0", logfile.LogSuffix, func(content []byte) []byte { return content[:max(len(content)-1, 0)] })
	}
	s.heal()
	time.Sleep(reportWithin)
	isLoss := func(f admin.Finding) bool { return f.Kind == findings.RecordsLost && f.Topic == tieredTopic }
	if status := s.status(1); !slices.ContainsFunc(status.Findings, isLoss) {
		s.t.Fatalf("SAFETY: an election has dropped a committed record, and the findings are %+v", status.Findings)
	}
}
