package ordinary

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/rig"
)

// A flow is an application: a steady producer and a consumer group, on a topic of their own.
type flow struct {
	rig.Stream
	written, read *rig.History
	mayLose       bool // in a change of leader
	mayRepeat     bool
}

// applications are the flows beside that of franz-go, which each situation has.
func applications() []part {
	return []part{
		{name: "java", needs: []feature{java}, fits: without("new-addresses"), prepare: (*run).startJava},
		{name: "librdkafka", needs: []feature{librdkafka}, prepare: (*run).startLibrdkafka},
		{name: "acks-1", prepare: (*run).startLeaderAcks},
		{name: "transactions", prepare: (*run).startTransactions},
	}
}

// newStream creates a topic of which each node leads a partition. It gets 15 records a second.
func (r *run) newStream(topic string) rig.Stream {
	partitions := max(r.nodes, 3)
	r.createTopic(topic, partitions)
	return rig.Stream{Brokers: r.brokers(), Topic: topic, Partitions: partitions, Interval: time.Duration(partitions) * time.Second / 15}
}

func (r *run) addFlow(f flow) {
	r.flows = append(r.flows, f)
	maps.Copy(r.clients, f.clients())
}

func (f flow) clients() map[string]*rig.History {
	return map[string]*rig.History{f.Topic + " producer": f.written, f.Topic + " consumer": f.read}
}

func (r *run) flowTopics() (topics []string) {
	for _, f := range r.flows {
		topics = append(topics, f.Topic)
	}
	return topics
}

func (r *run) startFranzGo() {
	s := r.newStream("franz-go")
	r.addFlow(flow{Stream: s, written: r.StartFranzWriter(s), read: r.StartFranzReader(s)})
}

func (r *run) startJava() {
	s := r.newStream("java")
	r.addFlow(flow{Stream: s, written: r.StartClient(rig.JavaWriter, s), read: r.StartClient(rig.JavaReader, s)})
}

// librdkafka's producer is not idempotent by default.
func (r *run) startLibrdkafka() {
	s := r.newStream("librdkafka")
	written, read := r.StartClient(rig.LibrdkafkaWriter, s), r.StartClient(rig.LibrdkafkaReader, s)
	r.addFlow(flow{Stream: s, written: written, read: read, mayRepeat: true})
}

func (r *run) startLeaderAcks() {
	s := r.newStream("acks-1")
	written := r.StartFranzWriter(s, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	r.addFlow(flow{Stream: s, written: written, read: r.StartFranzReader(s), mayLose: true, mayRepeat: true})
}

var readCommitted = kgo.FetchIsolationLevel(kgo.ReadCommitted())

// abortedNumber is the number of each record that is aborted on purpose.
const abortedNumber = -1

// startTransactions aborts every fourth transaction. After an error, the application starts a new producer.
func (r *run) startTransactions() {
	s := r.newStream("transactions")
	written := rig.NewHistory(s.Partitions)
	r.background(func(ctx context.Context) {
		for count := 0; rig.Sleep(ctx, s.Interval); {
			err := r.withClient(ctx, func(client *kgo.Client) (err error) {
				for ; err == nil && rig.Sleep(ctx, s.Interval); count++ {
					number := count
					if count%4 == 3 {
						number = abortedNumber
					}
					err = transact(ctx, client, s, number, written)
				}
				return err
			}, kgo.TransactionalID(s.Topic))
			if err != nil {
				written.Fail(err.Error())
			}
		}
	})
	r.addFlow(flow{Stream: s, written: written, read: r.StartFranzReader(s, readCommitted)})
}

// transact writes one record to each partition.
func transact(ctx context.Context, producer *kgo.Client, s rig.Stream, number int, written *rig.History) error {
	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	var records []*kgo.Record
	for partition := range int32(s.Partitions) {
		records = append(records, s.NewRecord(rig.Record{Partition: partition, Number: number}))
	}
	if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	if number == abortedNumber {
		return producer.EndTransaction(ctx, kgo.TryAbort)
	}
	if err := producer.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	for _, record := range records {
		written.Succeed(rig.Record{Partition: record.Partition, Number: number})
	}
	return nil
}

const clientsAreServed = "all clients are served"

// awaitService returns when each flow has written and read a new record of each partition.
func (r *run) awaitService() {
	now := time.Now()
	for _, f := range r.flows {
		for name, history := range f.clients() {
			r.await(clientsAreServed, func(context.Context) error { return unless(history.SucceededSince(now), "the %s waits", name) })
		}
	}
}

// nodeIsDown matches the errors of a client that happens to ask a stopped node. No broker can prevent them.
var nodeIsDown = regexp.MustCompile(`(?i)connection refused|connection reset|closed the connection|unknown broker|has died`)

func (r *run) judgeClients() {
	r.available[len(r.available)-1].ended = time.Now()
	for _, f := range r.flows {
		for name, history := range f.clients() {
			r.judgeGaps(name, history)
		}
		r.judgeRecords(f)
	}
	r.judgeErrors()
}

// judgeErrors notes the errors since the last call.
func (r *run) judgeErrors() {
	for _, name := range slices.Sorted(maps.Keys(r.clients)) {
		failures := r.clients[name].Failures()[r.judgedErrors[name]:]
		r.judgedErrors[name] += len(failures)
		if r.excused.stops {
			failures = slices.DeleteFunc(failures, nodeIsDown.MatchString)
		}
		if len(failures) > 0 {
			r.note(finding{Kind: clientErrors, Subject: name, Amount: len(failures), Detail: failures[0]})
		}
	}
}

func (r *run) judgeGaps(name string, history *rig.History) {
	var longest time.Duration
	for _, p := range r.available {
		gap, _ := history.LongestGap(p.began, p.ended)
		longest = max(longest, gap)
	}
	r.note(finding{Kind: gapSeconds, Subject: name, Amount: int(longest.Seconds())})
}

// judgeStored compares what was acknowledged with what the topic has, and returns how often it has each record.
func (r *run) judgeStored(ctx context.Context, f flow) (map[rig.Record]int, error) {
	acknowledged, stored, last := f.written.Records(), map[rig.Record]int{}, map[int32]int{}
	err := r.readAll(ctx, f.Topic, func(fetched *kgo.Record) {
		record, err := rig.ParseRecord(fetched)
		r.Must(err)
		if record.Number < last[record.Partition] && !f.mayRepeat {
			r.note(f.finding(wrongRecords, record, "out of order"))
		}
		stored[record]++
		last[record.Partition] = max(last[record.Partition], record.Number)
	}, impatient, readCommitted)
	if err != nil {
		return nil, err
	}
	if f.mayLose { // what is acknowledged need not be readable yet, but what lies before a readable record must be
		maps.DeleteFunc(acknowledged, func(record rig.Record, _ bool) bool { return record.Number > last[record.Partition] })
	}
	for _, found := range f.compare(acknowledged, stored) {
		r.note(found)
	}
	for record := range f.read.Records() {
		if record.Number == abortedNumber {
			r.note(f.finding(wrongRecords, record, "aborted, but its group has read it"))
		}
	}
	return stored, nil
}

// judgeRecords also waits until the group has read what is stored.
func (r *run) judgeRecords(f flow) {
	var stored map[rig.Record]int
	r.await("a topic is read", func(ctx context.Context) (err error) {
		stored, err = r.judgeStored(ctx, f)
		return err
	})
	r.await("a group reads all records", func(context.Context) error {
		read := f.read.Records()
		for record := range stored {
			if !read[record] {
				return fmt.Errorf("the %s consumer lacks %+v", f.Topic, record)
			}
		}
		return nil
	})
}

func (f flow) finding(kind kind, record rig.Record, fate string) finding {
	return finding{Kind: kind, Subject: f.Topic, Amount: 1, Detail: fmt.Sprintf("%+v is %s", record, fate)}
}

// compare returns a finding for each wrong record.
func (f flow) compare(acknowledged map[rig.Record]bool, stored map[rig.Record]int) (all []finding) {
	add := func(kind kind, record rig.Record, fate string) { all = append(all, f.finding(kind, record, fate)) }
	for record := range acknowledged {
		switch {
		case stored[record] > 0:
		case f.mayLose:
			add(unreplicatedLost, record, "lost")
		default:
			add(wrongRecords, record, "lost")
		}
	}
	for record, copies := range stored {
		switch {
		case record.Number == abortedNumber:
			add(wrongRecords, record, "aborted, but visible")
		case copies > 1 && !f.mayRepeat:
			add(wrongRecords, record, "repeated")
		}
	}
	return all
}
