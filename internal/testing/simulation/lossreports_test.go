package simulation

import (
	"context"
	"errors"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// A power cut loses no acknowledged record of a durable topic, so a report of a loss is a false alarm. It is excused only where the
// replicas cannot tell whether a write was acknowledged. The simulated disk causes that more often than a real one: it tears a write
// at any byte, and can show old data. See docs/decisions/0076.

const (
	metDoubt              = "a replica is in doubt"
	metDoubtOfAll         = "the whole last ISR of a durable partition is in doubt"
	metDoubtOfOnlyReplica = "the only replica of a durable partition is in doubt"
	metTornWriteElsewhere = "a replica has a write that was torn on another"
	metCrashesAtCreation  = "crashes interrupt the creation of a durable partition"
)

// The files of the marks, in a log's directory.
const (
	doubtMark = "09223372036854775807.doubt.cleaned"
	tornMark  = "09223372036854775807.torn.cleaned"
)

// A markHistory has the doubt marks and torn marks that one host's disk has had, by their paths. Recovery also creates a doubt mark
// and removes it at the same simulated instant, if the journal restores the damaged write. Such a mark does not count.
// A mark from an earlier power cut of the same history does.
type markHistory struct {
	present sync.Map // when each was created
	ended   sync.Map
}

func isMark(file string) bool { return path.Base(file) == doubtMark || path.Base(file) == tornMark }

func (h *markHistory) opened(file string) {
	if isMark(file) {
		h.present.LoadOrStore(file, time.Now())
	}
}

func (h *markHistory) removed(file string) {
	if !isMark(file) {
		return
	}
	created, known := h.present.LoadAndDelete(file) // a power cut can bring back a removed mark
	if !known || time.Since(created.(time.Time)) > 0 {
		h.ended.Store(file, true)
	}
}

func (h *markHistory) has(topic string, partition int32, mark string) bool {
	file := path.Join("data", logfile.TopicPartition{Topic: topic, Partition: partition}.String(), mark)
	_, present := h.present.Load(file)
	_, ended := h.ended.Load(file)
	return present || ended
}

// lastISR finds the brokers that had all records, in the text of an election's loss.
var lastISR = regexp.MustCompile(`the last ISR was ([\d,]+)`)

// checkFalseAlarm checks that a reported loss of a durable partition has one of the excuses. Those without a check of the marks are
// limited only by their ceilings.
func (c *cluster) checkFalseAlarm(l metadata.Incident) {
	election := slices.IndexFunc(l.Reports, func(r metadata.StoredLoss) bool { return r.Cause == metadata.LossElection })
	tornElsewhere := func(id int32) bool {
		return id != l.SetAside.Broker && c.hosts[id].marks.has(l.Topic, l.Partition, tornMark)
	}
	switch {
	case l.Certain:
		c.t.Fatalf("REPORT: a durable partition has a certain loss: %+v", l)
	case election >= 0 && l.From == 0:
		c.note(metCrashesAtCreation)
	case election >= 0:
		c.checkLastISRWasInDoubt(l.Reports[election])
		c.note(metDoubtOfAll)
	case strings.HasSuffix(l.Detail, "the only replica: the last write before a crash is damaged"):
		c.note(metDoubtOfOnlyReplica)
	case l.Cause == metadata.LossTruncation && slices.ContainsFunc(c.ids(), tornElsewhere):
		c.note(metTornWriteElsewhere)
	default:
		c.t.Fatalf("REPORT: this report is needless: %+v", l)
	}
}

func (c *cluster) checkLastISRWasInDoubt(l metadata.StoredLoss) {
	found := lastISR.FindStringSubmatch(l.Detail)
	if found == nil {
		c.t.Fatalf("REPORT: this report names no last ISR: %+v", l)
	}
	for id := range strings.SplitSeq(found[1], ",") {
		if !c.hosts[int32(must.Get(strconv.Atoi(id)))].marks.has(l.Topic, l.Partition, doubtMark) {
			c.t.Fatalf("REPORT: broker %s was not in doubt, so this report is needless: %+v", id, l)
		}
	}
}

// isDurable reports whether the seed has made a topic durable. The administrator and the streams coordinator ignore topicDefaults.
func (s *schedule) isDurable(topic string) bool {
	ownConfigs := strings.HasPrefix(topic, "administered-") || strings.HasPrefix(topic, "application-")
	return s.durability == durableBrokers || (s.durability == durableTopics && !ownConfigs)
}

// settleLosses checks the new losses, and acknowledges them as an operator does.
func (s *schedule) settleLosses() (err error) {
	for _, l := range metadata.Incidents(s.image().Losses()) {
		if l.Acknowledged {
			continue
		}
		if s.isDurable(l.Topic) {
			s.checkFalseAlarm(l)
		}
		for _, report := range l.Reports {
			change := metadata.AcknowledgeConfig(report.ID)
			err = errors.Join(err, s.setDefault(change.Key, change.Value))
		}
	}
	return err
}

// The power fails again while the nodes recover.
func TestPowerCutHistories(t *testing.T) {
	plan := seeds.Plan{Default: 2, CI: 20, Long: 500, Failed: []uint64{2728}}
	bounds := seeds.Bounds{
		metDoubt: seeds.AtLeast(0.15), metDoubtOfAll: seeds.AtMost(0.025),
		metTornWriteElsewhere: seeds.AtMost(0.005), metCrashesAtCreation: seeds.AtMost(0.005),
	}
	simulateSeeds(t, plan, bounds, func(c *cluster) {
		s := &schedule{cluster: c, durability: durableTopics}
		c.topicDefaults = []string{"flush.messages=1"}
		for id := int32(1); id <= 3; id++ {
			c.add(id)
		}
		c.heal()
		for _, topic := range topics {
			c.must(c.create(topic, []int32{1, 2, 3}, "segment.ms=4000"))
		}
		ctx, cancel := context.WithCancel(c.t.Context())
		w := &workload{cluster: c, ctx: ctx, logs: map[string][]stored{}}
		stop := func() {
			cancel()
			w.running.Wait()
		}
		defer stop()
		checks := make([]func(), len(topics))
		for i, topic := range topics {
			w.running.Go(func() { checks[i] = w.write(topic, -1) })
		}
		time.Sleep(time.Second)
		for range 1 + c.random.IntN(3) {
			s.cutAllPower()
			time.Sleep(upTo(c.random, 5*time.Second>>c.random.IntN(7)))
		}
		c.heal()
		stop()
		for i, topic := range topics {
			w.logs[topic] = c.converged(topic)
			checks[i]()
			if slices.ContainsFunc(c.ids(), func(id int32) bool { return c.hosts[id].marks.has(topic, 0, doubtMark) }) {
				c.note(metDoubt)
			}
		}
		c.await("the losses are acknowledged", func() bool { return s.settleLosses() == nil })
	})
}
