package redrive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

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
	progress  kmsg.OffsetFetchResponseGroupTopicPartition
	compacted bool
	refused   map[int64]bool // jobs
	producers int64

	mu      sync.Mutex
	delay   func() time.Duration // of a request, unless it is nil
	member  string               // of the progress group
	expires time.Time            // its session
}

type fakeLog struct {
	start, end int64
	records    []fakeRecord
	lastBatch  map[int64]record.Batch // by producer
}

// A fakeRecord is alone in its batch. One that is aborted has a producer of its own.
type fakeRecord struct {
	record.Record
	producer int64
	sequence int32
	aborted  bool
}

func (l *fakeLog) append(r fakeRecord) {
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

func (c *fakeCluster) request(ctx context.Context, _ string, req kmsg.Request) (kmsg.Response, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.delay != nil {
		delay := c.delay()
		c.mu.Unlock()
		time.Sleep(delay)
		c.mu.Lock()
	}
	if err := cmp.Or(ctx.Err(), c.fails()); err != nil {
		return nil, err
	}
	if routed, ok := req.(*client.BrokerRequest); ok {
		if req = routed.Request; req.Key() != kmsg.Produce.Int16() && c.fails() != nil {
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
	case *kmsg.DescribeConfigsRequest:
		policy := map[bool]string{false: "delete", true: "compact,delete"}[c.compacted]
		configs := []kmsg.DescribeConfigsResponseResourceConfig{{Name: "cleanup.policy", Value: &policy}}
		return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{{Configs: configs}}}
	case *kmsg.InitProducerIDRequest:
		c.producers++
		return &kmsg.InitProducerIDResponse{ProducerID: jobCount + c.producers}
	case *kmsg.ListOffsetsRequest:
		t, log := r.Topics[0], c.logs[r.Topics[0].Topic]
		found := []kmsg.ListOffsetsResponseTopicPartition{{Offset: log.start}}
		if t.Partitions[0].Timestamp == -1 {
			found[0].Offset = log.end
		}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: t.Topic, Partitions: found}}}
	case *kmsg.OffsetFetchRequest:
		t := kmsg.OffsetFetchResponseGroupTopic{Topic: "dlq", Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{c.progress}}
		g := kmsg.OffsetFetchResponseGroup{Group: r.Groups[0].Group, Topics: []kmsg.OffsetFetchResponseGroupTopic{t}}
		return &kmsg.OffsetFetchResponse{Groups: []kmsg.OffsetFetchResponseGroup{g}}
	case *kmsg.JoinGroupRequest:
		if !c.admits(r.Protocols[0].Name) && time.Now().Before(c.expires) {
			return &kmsg.JoinGroupResponse{ErrorCode: kerr.InconsistentGroupProtocol.Code}
		}
		c.member, c.expires = r.Protocols[0].Name, time.Now().Add(shortSession)
		return &kmsg.JoinGroupResponse{MemberID: c.member}
	case *kmsg.SyncGroupRequest:
		return &kmsg.SyncGroupResponse{ErrorCode: c.hear(r.MemberID)}
	case *kmsg.HeartbeatRequest:
		return &kmsg.HeartbeatResponse{ErrorCode: c.hear(r.MemberID)}
	case *kmsg.LeaveGroupRequest:
		if c.admits(r.Members[0].MemberID) {
			c.expires = time.Time{}
		}
		return &kmsg.LeaveGroupResponse{}
	case *kmsg.OffsetCommitRequest:
		if r.Generation >= 0 && !c.admits(r.MemberID) {
			refused := []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: kerr.UnknownMemberID.Code}}
			return &kmsg.OffsetCommitResponse{Topics: []kmsg.OffsetCommitResponseTopic{{Partitions: refused}}}
		}
		c.progress.Offset, c.progress.Metadata = r.Topics[0].Partitions[0].Offset, r.Topics[0].Partitions[0].Metadata
		return &kmsg.OffsetCommitResponse{}
	case *kmsg.FetchRequest:
		got := []kmsg.FetchResponseTopicPartition{c.fetch(c.logs[r.Topics[0].Topic], r.Topics[0].Partitions[0].FetchOffset)}
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: got}}}
	}
	code := c.produce(bytes.Clone(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records))
	return &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: code}}}}}
}

func (c *fakeCluster) admits(member string) bool {
	return member == c.member && time.Now().Before(c.expires)
}

// hear renews the session of the member.
func (c *fakeCluster) hear(member string) (code int16) {
	if !c.admits(member) {
		return kerr.UnknownMemberID.Code
	}
	c.expires = time.Now().Add(shortSession)
	return 0
}

func (c *fakeCluster) produce(b record.Batch) (code int16) {
	var reader record.Reader
	if err := reader.Reset(b, 1<<20); err != nil {
		panic(err)
	}
	var records []fakeRecord
	for reader.Next() {
		r := fakeRecord{Record: *reader.Record(), producer: b.ProducerID(), sequence: b.BaseSequence() + int32(len(records))}
		if r.Headers = slices.Clone(r.Headers); c.refused[numberOf(r.Record)] {
			return kerr.InvalidRecord.Code
		}
		records = append(records, r)
	}
	jobs, expected := c.logs["jobs"], int32(0)
	if last := jobs.lastBatch[b.ProducerID()]; last != nil {
		expected = last.LastSequence() + 1
	}
	if b.BaseSequence() != expected {
		return kerr.OutOfOrderSequenceNumber.Code
	}
	jobs.lastBatch[b.ProducerID()] = b
	for _, r := range records {
		jobs.append(r)
	}
	return 0
}

// fetch returns a few records, or at times none although there are some.
func (c *fakeCluster) fetch(log *fakeLog, offset int64) kmsg.FetchResponseTopicPartition {
	got := kmsg.FetchResponseTopicPartition{HighWatermark: log.end, LastStableOffset: log.end}
	if offset < log.start || offset > log.end {
		got.ErrorCode = kerr.OffsetOutOfRange.Code
		return got
	}
	left := c.IntN(16)
	for _, r := range log.records {
		if int64(r.Offset) < offset || left == 0 {
			continue
		}
		b := record.NewBuilder()
		if b.BaseOffset, b.ProducerID, b.BaseSequence = r.Offset, r.producer, r.sequence; r.aborted {
			b.Attributes = record.AttrTransactional
			aborted := kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: r.producer, FirstOffset: int64(r.Offset)}
			got.AbortedTransactions = append(got.AbortedTransactions, aborted)
		}
		b.Add(r.Record)
		got.RecordBatches, left = must.Get(b.Batch(got.RecordBatches)), left-1
	}
	return got
}

const jobCount, keyCount = 40, 25

func job(n int64) record.Record {
	text := strconv.AppendInt(nil, n, 10)
	return record.Record{Key: fmt.Append(nil, n%keyCount), Value: text, Headers: []record.Header{{Key: "trace", Value: text}}}
}

func numberOf(job record.Record) int64 { return must.Get(strconv.ParseInt(string(job.Value), 10, 64)) }

// newFakeCluster also returns the jobs that have a dead letter of the group "g".
func newFakeCluster(random *rand.Rand) (_ *fakeCluster, failed map[int64]bool) {
	jobs, dlq := &fakeLog{start: random.Int64N(8), lastBatch: map[int64]record.Batch{}}, &fakeLog{}
	c := &fakeCluster{Rand: random, logs: map[string]*fakeLog{"jobs": jobs, "dlq": dlq}, compacted: random.IntN(2) == 0}
	c.progress.Offset, c.refused, failed = -1, map[int64]bool{}, map[int64]bool{}
	for n := range int64(jobCount) {
		jobs.append(fakeRecord{Record: job(n), producer: n, aborted: random.IntN(8) == 0})
		c.refused[n] = random.IntN(8) == 0
	}
	jobs.records = slices.DeleteFunc(jobs.records, func(r fakeRecord) bool {
		erased := random.IntN(8) == 0 && r.Offset < jobCount-1
		return int64(r.Offset) < jobs.start || erased
	})
	for _, n := range random.Perm(jobCount)[:30] {
		original, group := job(int64(n)), []string{"g", "g", "other"}[random.IntN(3)]
		dlq.append(fakeRecord{producer: -1, Record: record.Record{Key: original.Key, Value: original.Value, Headers: []record.Header{
			original.Headers[0],
			{Key: "__dlq.errors.topic", Value: []byte("jobs")}, {Key: "__dlq.errors.partition", Value: []byte("0")},
			{Key: "__dlq.errors.offset", Value: original.Value}, {Key: "__dlq.errors.group", Value: []byte(group)},
		}}})
		if group == "g" {
			failed[int64(n)] = true
		}
	}
	return c, failed
}

// isDue says whether a job has to be sent back, by the log before any run.
func (c *fakeCluster) isDue(n int64, copies bool) bool {
	isValid := func(n int64) bool {
		isIt := func(r fakeRecord) bool { return int64(r.Offset) == n && !r.aborted }
		return n < jobCount && slices.ContainsFunc(c.logs["jobs"].records, isIt)
	}
	if n < c.logs["jobs"].start {
		return copies && !c.compacted && !c.refused[n]
	}
	return isValid(n) && !c.refused[n] && (!c.compacted || !isValid(n+keyCount))
}

func TestEachDeadLetterThatIsDueIsSentOnce(t *testing.T) {
	tally := seeds.NewTally(t, seeds.Bounds{
		"an interrupted run": seeds.AtLeast(0.3), "a gone original": seeds.AtLeast(0.5), string(Aborted): seeds.AtLeast(0.5),
		string(Superseded): seeds.AtLeast(0.2), string(Refused): seeds.AtLeast(0.5), string(SentBefore): seeds.AtLeast(0.1),
	})
	for _, seed := range (seeds.Plan{Default: 100, CI: 500, Long: 5000}).List() {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, failed := newFakeCluster(rand.New(rand.NewPCG(seed, 0)))
				r := Redrive{Admin: client.CoordinatorAdmin(c.request), Group: "g", Topic: "dlq"}
				if seed%4 < 2 {
					r.Until = time.Now().Add(-time.Second) // small steps, as in the console
				}
				plan := must.Get(Redrive{Admin: r.Admin, Group: "g", Topic: "dlq"}.Plan(t.Context()))
				counted := plan.Records["jobs"] + plan.Gone
				for _, left := range plan.LeftOut {
					counted += left.Count
				}
				if counted != int64(len(failed)) || c.progress.Offset != -1 || c.logs["jobs"].end != jobCount {
					t.Fatalf("the plan for %d dead letters is %+v, or has changed something", len(failed), plan)
				}
				c.failOneIn = int(seed%2) * 100
				seen := map[string]bool{"a gone original": plan.Gone > 0}
				sendAll(t, r, plan, seen)
				checkSent(t, c, failed, false)
				clear(c.refused)
				r.Copies = true
				sendAll(t, r, plan, seen)
				checkSent(t, c, failed, true)
				r.Skip, r.Until = true, time.Time{}
				sendAll(t, r, plan, seen)
				checkSent(t, c, failed, true)
				c.failOneIn = 0
				if again := must.Get(r.Plan(t.Context())); !again.IsEmpty() || *c.progress.Metadata != "" {
					t.Errorf("after the runs, the plan is %+v", again)
				}
				tally.Add(seen)
			})
		})
	}
}

// A request can take longer than a session, so a run also loses its membership in the middle of a step.
func TestRunsAtTheSameTimeSendEachDeadLetterOnce(t *testing.T) {
	const waited, expelled = "a run that has waited in vain", "a run that has lost its membership"
	tally := seeds.NewTally(t, seeds.Bounds{waited: seeds.AtLeast(0.1), expelled: seeds.AtLeast(0.1)})
	for _, seed := range (seeds.Plan{Default: 100, CI: 500, Long: 5000}).List() {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, failed := newFakeCluster(rand.New(rand.NewPCG(seed, 0)))
				r := Redrive{Admin: client.CoordinatorAdmin(c.request), Group: "g", Topic: "dlq"}
				plan := must.Get(r.Plan(t.Context()))
				slowness := []time.Duration{10 * time.Millisecond, time.Second}[seed%2]
				c.failOneIn, c.delay = int(seed/2%2)*100, func() time.Duration {
					if c.IntN(30) == 0 {
						return 8*slowness + time.Duration(c.Int64N(int64(slowness)))
					}
					return time.Duration(c.Int64N(int64(slowness)))
				}
				var runs sync.WaitGroup
				errs := make([]error, 3)
				for i := range errs {
					runs.Go(func() { _, errs[i] = r.Send(t.Context(), plan.Ends) })
				}
				runs.Wait()
				if slices.Contains(errs, nil) {
					checkSent(t, c, failed, false)
				}
				all := fmt.Sprint(errs)
				seen := map[string]bool{waited: strings.Contains(all, "under way"), expelled: strings.Contains(all, "no longer the member")}
				c.delay = nil
				sendAll(t, r, plan, map[string]bool{})
				checkSent(t, c, failed, false)
				tally.Add(seen)
			})
		})
	}
}

func sendAll(t *testing.T, r Redrive, plan Report, seen map[string]bool) {
	for {
		report, err := r.Send(t.Context(), plan.Ends)
		for _, left := range report.LeftOut {
			seen[string(left.Reason)] = true
		}
		if errors.Is(err, errInterrupted) {
			seen["an interrupted run"] = true
		} else if must.Succeed(t, err); !report.Unfinished {
			return
		}
	}
}

func checkSent(t *testing.T, c *fakeCluster, failed map[int64]bool, copies bool) {
	t.Helper()
	sent := map[int64]int{}
	for _, r := range c.logs["jobs"].records {
		if r.Offset < jobCount {
			continue
		}
		n := numberOf(r.Record)
		if sent[n]++; !failed[n] || string(r.Key) != string(job(n).Key) || fmt.Sprint(r.Headers) != fmt.Sprint(job(n).Headers) {
			t.Errorf("job %d was sent as %+v", n, r)
		}
	}
	for n := range failed {
		if due := c.isDue(n, copies); due != (sent[n] == 1) || sent[n] > 1 {
			t.Errorf("job %d was sent %d times; that it is due is %v", n, sent[n], due)
		}
	}
}

func FuzzProgress(f *testing.F) {
	offset, metadata := progress{open: []stretch{{3, 5}, {9, 10}, {20, math.MaxInt64}}, pending: attempt{stretch{20, 30}, 7, 1}}.format()
	f.Add(offset, metadata)
	f.Fuzz(func(t *testing.T, offset int64, metadata string) {
		p, err := parseProgress(offset, metadata)
		if err != nil {
			return
		}
		if again, err := parseProgress(p.format()); err != nil || !reflect.DeepEqual(again, p) {
			t.Errorf("%+v became %+v: %v", p, again, err)
		}
	})
}
