package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// A history changes two topics of a source, and kills the mirror and the nodes of both clusters. t has retention, and c is compacted.
type history struct {
	*pair
	random     *rand.Rand
	partitions map[string]int32
	written    int
	writer     *kgo.Client // of the open transaction
	reached    map[string]bool
	faults     fetchFaults
}

// fetchFaults fail or throttle the fetches from a source.
type fetchFaults struct {
	random            *rand.Rand // for the test's goroutine
	toFail            atomic.Int64
	throttledUntil    atomic.Int64 // in Unix nanoseconds
	failed, throttled atomic.Int64
}

func (f *fetchFaults) throttle(d time.Duration) { f.throttledUntil.Store(time.Now().Add(d).UnixNano()) }

func (f *fetchFaults) before(next hook) hook {
	return func(req kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
		switch fetch, ok := req.(*kmsg.FetchRequest); {
		case !ok || fetch.MaxBytes == 1: // not a fetch, or that of the preflight check
		case fetch.MaxWaitMillis == 0 && f.toFail.Add(-1) >= 0: // a new stream is fetched without a wait
			f.failed.Add(1)
			return nil, io.ErrUnexpectedEOF
		case time.Now().UnixNano() < f.throttledUntil.Load():
			f.throttled.Add(1)
			return &kmsg.FetchResponse{ThrottleMillis: 300}, nil
		}
		return next(req, send)
	}
}

// delay makes requests slow, so that a kill finds some under way, and loses some responses.
func (p *place) delay(seed uint64, lostOneIn int) {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 1))
	p.setHook(func(_ kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
		mu.Lock()
		pause, lost := time.Duration(random.IntN(10))*time.Millisecond, random.IntN(lostOneIn) == 0
		mu.Unlock()
		time.Sleep(pause)
		resp, err := send()
		time.Sleep(pause)
		if lost {
			return nil, io.ErrUnexpectedEOF
		}
		return resp, err
	})
}

func (h *history) write(c *kgo.Client) {
	for range 1 + h.random.IntN(6) {
		h.written++
		topic, text := []string{"t", "c"}[h.random.IntN(2)], fmt.Sprint(h.random.IntN(4))
		if h.random.IntN(5) > 0 {
			text += fmt.Sprintf("=%0200d", h.written)
		}
		produce(h.t, c, topic, h.random.Int32N(h.partitions[topic]), text)
	}
}

func (h *history) endTransaction() {
	if h.writer != nil {
		h.from.end(h.writer, h.random.IntN(3) > 0)
		h.writer = nil
	}
}

func (h *history) killNode(p *place, situation string) {
	id := 1 + h.random.IntN(3)
	p.Kill(id)
	h.write(h.from.client)
	time.Sleep(time.Duration(h.random.IntN(5000)) * time.Millisecond)
	p.Restart(id)
	time.Sleep(3 * time.Second)
	h.reached[situation] = h.reached[situation] || h.mirror != nil
}

// restart starts the mirror, and makes some of its first fetches fail. Its fetchers share the count.
func (h *history) restart(failedFetches int64) {
	h.faults.toFail.Store(failedFetches)
	must.Succeed(h.t, h.tryStart())
}

// createR always gives topic r the same leader, so that a new leader does not reveal a recreation.
func (h *history) createR(records ...string) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: "r", NumPartitions: -1, ReplicationFactor: -1}
	topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2, 3}}}
	req := kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: 10_000}
	resp, err := req.RequestWith(h.t.Context(), h.from.client)
	must.Succeed(h.t, err)
	must.Succeed(h.t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	time.Sleep(100 * time.Millisecond) // simulated time, in which all brokers learn of the topic
	produce(h.t, h.from.client, "r", 0, records...)
}

// recreate replaces a third topic while the mirror is throttled or dead. Then it deletes the copy, as an operator would. keeps I2
func (h *history) recreate() {
	if h.mirror == nil {
		h.restart(0)
	}
	h.createR("a=1", "a=2")
	settle()
	old := h.from.read("r")
	same(h.t, "the first copy", h.to.read("r"), old)
	if h.faults.random.IntN(2) == 0 {
		h.noteGaps()
		h.kill()
		h.reached["a topic is recreated while the mirror is dead"] = true
	} else {
		before := h.faults.throttled.Load()
		h.faults.throttle(time.Hour)
		time.Sleep(2 * copying.UnwatchedMax)
		h.reached["a topic is recreated behind throttled fetches"] = h.faults.throttled.Load() > before
	}
	h.from.deleteTopic("r")
	h.createR("a=x", "a=y", "a=z")
	h.faults.throttle(0)
	if h.mirror == nil {
		h.restart(3)
	}
	settle()
	same(h.t, "SAFETY: the copy of a recreated topic", h.to.read("r"), old)
	h.to.deleteTopic("r")
	settle()
}

func (h *history) step() {
	if h.faults.random.IntN(20) == 0 {
		h.faults.throttle(time.Duration(h.faults.random.IntN(4000)) * time.Millisecond)
	}
	switch roll := h.random.IntN(100); {
	case roll < 25:
		h.write(h.from.client)
	case roll < 42:
		if h.writer == nil {
			h.writer = h.from.begin("writer")
		}
		h.write(h.writer)
	case roll < 54:
		h.endTransaction()
	case roll < 64:
		time.Sleep(3 * time.Second)
	case roll < 68:
		n := h.random.Int32N(h.partitions["t"])
		must.Succeed(h.t, h.from.trim("t", n, h.random.Int64N(h.from.read("t")[n].Stable+1)))
	case roll < 71:
		h.endTransaction()
		topic := []string{"t", "c"}[h.random.IntN(2)]
		h.from.grow(topic)
		h.partitions[topic]++
		h.reached["a new partition"] = true
	case roll < 78:
		h.from.commit("g", h.random.Int64N(h.from.read("t")[0].End+1))
	case roll < 83:
		h.killNode(h.from, "a source node is killed")
	case roll < 88:
		h.killNode(h.to, "a target node is killed")
	case h.mirror != nil:
		h.noteGaps()
		h.kill()
		h.reached["the mirror is killed"] = true
	default:
		h.restart(h.faults.random.Int64N(4))
	}
	time.Sleep(time.Duration(h.random.IntN(40)) * time.Millisecond)
}

func (h *history) noteGaps() {
	counts := h.mirror.Counts()
	h.reached["compaction passes the mirror"] = h.reached["compaction passes the mirror"] || counts.Gaps > 0
	h.reached["retention passes the mirror"] = h.reached["retention passes the mirror"] || counts.Missed > 0
}

// latest leaves out the records that compaction may remove.
func latest(partitions []contents) []contents {
	for i, p := range partitions {
		last := map[string]int64{}
		for _, r := range p.Records {
			last[r.Key] = r.Offset
		}
		partitions[i].Records = nil
		for _, r := range p.Records {
			if r.Offset == last[r.Key] {
				partitions[i].Records = append(partitions[i].Records, r)
			}
		}
	}
	return partitions
}

// unexpired leaves out what retention may remove soon, and the log start offsets, which depend on the segments.
func unexpired(partitions []contents, from time.Time) []contents {
	for i, p := range partitions {
		partitions[i].Start = 0
		partitions[i].Records = append([]seen{}, slices.DeleteFunc(p.Records, func(r seen) bool { return r.Time < from.UnixMilli() })...)
	}
	return partitions
}

func (h *history) wantEqualReads(retention time.Duration) {
	h.t.Helper()
	from := time.Now().Add(time.Second - retention)
	same(h.t, "SAFETY: topic t", unexpired(h.to.read("t"), from), unexpired(h.from.read("t"), from))
	same(h.t, "SAFETY: topic c", latest(h.to.read("c")), latest(h.from.read("c")))
	same(h.t, "SAFETY: the group's offset", h.to.committed("g").At, h.from.committed("g").At)
	same(h.t, "SAFETY: the differences", h.verify(), "")
}

// keeps I1, I2, I5, I7
func TestHistories(t *testing.T) {
	golden.SkipIfShort(t)
	tally := seeds.NewTally(t, seeds.Bounds{
		"the mirror is killed":    seeds.AtLeast(0.8),
		"a source node is killed": seeds.AtLeast(0.4), "a target node is killed": seeds.AtLeast(0.4),
		"a new partition": seeds.AtLeast(0.5), "compaction passes the mirror": seeds.AtLeast(0.2),
		"retention passes the mirror": seeds.AtLeast(0.1),
		"a first fetch fails":         seeds.AtLeast(0.5), "a fetch is throttled": seeds.AtLeast(0.5),
		"a topic is recreated while the mirror is dead": seeds.AtLeast(0.25),
		"a topic is recreated behind throttled fetches": seeds.AtLeast(0.25),
	})
	for _, seed := range (seeds.Plan{Default: 2, CI: 24, Long: 300, Failed: []uint64{132}}).List() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &history{
					pair: newPair(newPlace(t, 3), newPlace(t, 3)), random: rand.New(rand.NewPCG(seed, 0)),
					partitions: map[string]int32{"t": 2, "c": 1}, reached: map[string]bool{},
					faults: fetchFaults{random: rand.New(rand.NewPCG(seed, 2))},
				}
				h.from.kind = kind(seed % 3)
				retention := []time.Duration{time.Hour, 40 * time.Second}[seed%2]
				h.from.CreateTopic("t", 2, "segment.ms=1000", fmt.Sprint("retention.ms=", retention.Milliseconds()))
				h.from.CreateTopic("c", 1, "cleanup.policy=compact", "segment.ms=1000", "min.cleanable.dirty.ratio=0")
				h.start()
				h.from.delay(seed, 200)
				h.from.setHook(h.faults.before(*h.from.hook.Load()))
				h.to.delay(seed, 200)
				recreateAt := h.faults.random.IntN(80)
				for n := range 80 {
					if n == recreateAt {
						h.recreate()
					}
					h.step()
				}
				h.endTransaction()
				h.from.setHook(nil)
				h.to.setHook(nil)
				if h.mirror != nil {
					settle()
					h.noteGaps()
					h.wantEqualReads(retention)
				}
				same(t, "the late records", h.promote().Late, []switching.Late(nil))
				h.wantEqualReads(retention)
				h.reached["a first fetch fails"] = h.faults.failed.Load() > 0
				h.reached["a fetch is throttled"] = h.faults.throttled.Load() > 0
				tally.Add(h.reached)
			})
		})
	}
}

// copyExactlyOnce writes each record of t to all partitions of out, in one transaction with the group's offset, until it fails.
func copyExactlyOnce(ctx context.Context, at *place) error {
	session, err := kgo.NewGroupTransactSession(append(at.client.Opts(),
		kgo.TransactionalID("copier"), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))...)
	if err != nil {
		return err
	}
	defer session.Close()
	for err == nil && ctx.Err() == nil {
		for _, r := range session.PollRecords(ctx, 1).Records() {
			err = session.Begin()
			for n := range int32(3) {
				session.Produce(ctx, &kgo.Record{Topic: "out", Partition: n, Value: r.Value}, nil)
				time.Sleep(5 * time.Millisecond)
			}
			_, endErr := session.End(ctx, kgo.TryCommit)
			err = errors.Join(err, endErr)
		}
	}
	return err
}

// The source becomes unreachable at a random moment, under an exactly-once application. keeps I6
func TestFailoverHistories(t *testing.T) {
	golden.SkipIfShort(t)
	tally := seeds.NewTally(t, seeds.Bounds{"an open transaction": seeds.AtLeast(0.5), "ten commits": seeds.AtLeast(0.8)})
	for _, seed := range (seeds.Plan{Default: 1, CI: 20, Long: 200}).List() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(newPlace(t, 3), newPlace(t, 1))
				p.from.CreateTopic("t", 1)
				p.from.CreateTopic("out", 3)
				p.from.write(slices.Repeat([]string{"k=v"}, 300)...)
				p.start()
				p.from.delay(seed, math.MaxInt)
				p.to.delay(seed, math.MaxInt)
				ctx, stop := context.WithCancel(t.Context())
				var application sync.WaitGroup
				application.Go(func() { t.Log("the application ended with", copyExactlyOnce(ctx, p.from)) })
				time.Sleep(time.Duration(2000+rand.New(rand.NewPCG(seed, 0)).IntN(2000)) * time.Millisecond)
				p.from.setHook(func(kmsg.Request, func() (kmsg.Response, error)) (kmsg.Response, error) { return nil, net.ErrClosed })
				stop()
				application.Wait()
				time.Sleep(2 * copying.HoldMax)

				result, consumed := p.to.failOver(), int(p.to.committed("g").At)
				for _, partition := range p.to.read("out") {
					same(t, "SAFETY: the committed output", len(partition.Records), consumed)
				}
				same(t, "whether the failover knows that", result.Whole, true)
				tally.Add(map[string]bool{"an open transaction": result.Topics[0].Aborted > 0, "ten commits": consumed >= 10})
			})
		})
	}
}
