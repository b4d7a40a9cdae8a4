package redrive

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// A fakeCluster has the topics jobs and dlq, of one partition each. It fails requests at random, before or after their effect.
type fakeCluster struct {
	*rand.Rand
	failOneIn int // 0: never
	logs      map[string]*fakeLog
	progress  int64
}

type fakeLog struct {
	start, end int64
	records    []record.Record
}

func (l *fakeLog) append(r record.Record) {
	r.Offset = record.Offset(l.end)
	l.records, l.end = append(l.records, r), l.end+1
}

var errInterrupted = errors.New("interrupted")

func (c *fakeCluster) fails() error {
	if c.failOneIn == 0 || c.IntN(c.failOneIn) > 0 {
		return nil
	}
	return errInterrupted
}

func (c *fakeCluster) request(_ context.Context, _ string, req kmsg.Request) (kmsg.Response, error) {
	if err := c.fails(); err != nil {
		return nil, err
	}
	if routed, ok := req.(*client.BrokerRequest); ok {
		if req = routed.Request; c.fails() != nil {
			return nil, kerr.NotLeaderForPartition
		}
	}
	return c.answer(req), c.fails()
}

func (c *fakeCluster) answer(req kmsg.Request) kmsg.Response {
	switch r := req.(type) {
	case *kmsg.MetadataRequest:
		t := kmsg.MetadataResponseTopic{Topic: r.Topics[0].Topic, Partitions: make([]kmsg.MetadataResponseTopicPartition, 1)}
		return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{t}}
	case *kmsg.ListOffsetsRequest:
		t, log := r.Topics[0], c.logs[r.Topics[0].Topic]
		found := []kmsg.ListOffsetsResponseTopicPartition{{Offset: map[int64]int64{-2: log.start, -1: log.end}[t.Partitions[0].Timestamp]}}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: t.Topic, Partitions: found}}}
	case *kmsg.OffsetFetchRequest:
		offsets := []kmsg.OffsetFetchResponseGroupTopicPartition{{Offset: c.progress}}
		t := kmsg.OffsetFetchResponseGroupTopic{Topic: "dlq", Partitions: offsets}
		g := kmsg.OffsetFetchResponseGroup{Group: r.Groups[0].Group, Topics: []kmsg.OffsetFetchResponseGroupTopic{t}}
		return &kmsg.OffsetFetchResponse{Groups: []kmsg.OffsetFetchResponseGroup{g}}
	case *kmsg.OffsetCommitRequest:
		c.progress = r.Topics[0].Partitions[0].Offset
		return &kmsg.OffsetCommitResponse{}
	case *kmsg.FetchRequest:
		got := []kmsg.FetchResponseTopicPartition{c.fetch(c.logs[r.Topics[0].Topic], r.Topics[0].Partitions[0].FetchOffset)}
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: got}}}
	}
	t := req.(*kmsg.ProduceRequest).Topics[0]
	var reader record.Reader
	if err := reader.ResetEntry(t.Partitions[0].Records, inflatedBytesMax); err != nil {
		panic(err)
	}
	for reader.Next() {
		r := *reader.Record()
		r.Headers = slices.Clone(r.Headers)
		c.logs[t.Topic].append(r)
	}
	return &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{Partitions: make([]kmsg.ProduceResponseTopicPartition, 1)}}}
}

// fetch returns a few records, or at times none although there are some.
func (c *fakeCluster) fetch(log *fakeLog, offset int64) kmsg.FetchResponseTopicPartition {
	got := kmsg.FetchResponseTopicPartition{HighWatermark: log.end}
	if offset < log.start || offset > log.end {
		got.ErrorCode = kerr.OffsetOutOfRange.Code
		return got
	}
	left := c.IntN(8)
	for _, r := range log.records {
		if int64(r.Offset) >= offset && left > 0 {
			b := record.NewBuilder()
			b.BaseOffset = r.Offset
			b.Add(r)
			got.RecordBatches, left = must.Get(b.Batch(got.RecordBatches)), left-1
		}
	}
	return got
}

const jobCount = 40

func job(n int64) record.Record {
	text := strconv.AppendInt(nil, n, 10)
	return record.Record{Key: text, Value: text, Headers: []record.Header{{Key: "trace", Value: text}}}
}

// newFakeCluster also returns the jobs of the group "g" that have a dead letter, by whether their original is there.
func newFakeCluster(random *rand.Rand) (_ *fakeCluster, there map[int64]bool) {
	jobs, dlq := &fakeLog{start: random.Int64N(8)}, &fakeLog{}
	for n := range int64(jobCount) {
		jobs.append(job(n))
	}
	jobs.records = slices.DeleteFunc(jobs.records, func(r record.Record) bool {
		compacted := random.IntN(8) == 0 && r.Offset < jobCount-1
		return int64(r.Offset) < jobs.start || compacted
	})
	there = map[int64]bool{}
	for range 30 {
		n, group := random.Int64N(jobCount), []string{"g", "g", "other"}[random.IntN(3)]
		dlq.append(record.Record{Key: job(n).Key, Value: job(n).Value, Headers: []record.Header{
			job(n).Headers[0],
			{Key: "__dlq.errors.topic", Value: []byte("jobs")}, {Key: "__dlq.errors.partition", Value: []byte("0")},
			{Key: "__dlq.errors.offset", Value: job(n).Key}, {Key: "__dlq.errors.group", Value: []byte(group)},
		}})
		if group == "g" {
			there[n] = slices.ContainsFunc(jobs.records, func(r record.Record) bool { return int64(r.Offset) == n })
		}
	}
	return &fakeCluster{Rand: random, logs: map[string]*fakeLog{"jobs": jobs, "dlq": dlq}, progress: -1}, there
}

func TestInterruptedRunsLoseNoDeadLetter(t *testing.T) {
	tally := seeds.NewTally(t, seeds.Bounds{"an interrupted run": seeds.AtLeast(0.3), "a gone original": seeds.AtLeast(0.5)})
	for _, seed := range (seeds.Plan{Default: 50, CI: 500, Long: 5000}).List() {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, there := newFakeCluster(rand.New(rand.NewPCG(seed, 0)))
				r := Redrive{Admin: client.CoordinatorAdmin(c.request), Group: "g", Topic: "dlq", Copies: seed%3 == 0}
				plan := must.Get(r.Plan(t.Context()))
				if plan.Records["jobs"]+plan.Gone != int64(len(there)) || c.progress != -1 || c.logs["jobs"].end != jobCount {
					t.Fatalf("the plan for %d dead letters is %+v, or has changed something", len(there), plan)
				}
				c.failOneIn = int(seed%2) * 60
				interrupted := false
				for {
					if _, err := r.Send(t.Context(), plan.Ends); !errors.Is(err, errInterrupted) {
						must.Succeed(t, err)
						break
					}
					interrupted = true
				}
				checkSent(t, c.logs["jobs"], there, r.Copies, interrupted)
				c.failOneIn = 0
				if again := must.Get(r.Plan(t.Context())); len(again.Records) > 0 || again.Gone > 0 {
					t.Errorf("after the run, the plan is %+v", again)
				}
				tally.Add(map[string]bool{"an interrupted run": interrupted, "a gone original": plan.Gone > 0})
			})
		})
	}
}

func checkSent(t *testing.T, jobs *fakeLog, there map[int64]bool, copies, interrupted bool) {
	sent := map[int64]int{}
	for _, r := range jobs.records {
		if r.Offset < jobCount {
			continue
		}
		n := must.Get(strconv.ParseInt(string(r.Value), 10, 64))
		want := job(n)
		_, hasLetter := there[n]
		if sent[n]++; !hasLetter || string(r.Key) != string(want.Key) || fmt.Sprint(r.Headers) != fmt.Sprint(want.Headers) {
			t.Errorf("job %d was sent as %+v", n, r)
		}
	}
	for n, hasOriginal := range there {
		if wanted := hasOriginal || (copies && n < jobs.start); wanted != (sent[n] > 0) || (sent[n] > 1 && !interrupted) {
			t.Errorf("job %d was sent %d times; that its original is there is %v", n, sent[n], hasOriginal)
		}
	}
}
