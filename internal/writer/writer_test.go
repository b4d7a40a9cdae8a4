package writer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
)

const (
	fakePartitions = 3
	fakeBatchBytes = 400
)

// A fakeCluster has one topic, whose configs it may hide. It refuses values that end in "!", and loses requests and answers.
type fakeCluster struct {
	mu sync.Mutex
	*rand.Rand
	failOneIn    int // 0: never
	diesAfter    int // produce requests; 0: never
	hidesConfigs bool
	namesRecords bool

	logs      [fakePartitions][]int64 // the keys are numbers
	lastBatch [fakePartitions]record.Batch
}

func (c *fakeCluster) fails() bool { return c.failOneIn > 0 && c.IntN(c.failOneIn) == 0 }

func (c *fakeCluster) request(_ context.Context, _ string, req kmsg.Request) (kmsg.Response, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch r := req.(type) {
	case *kmsg.MetadataRequest:
		t := kmsg.MetadataResponseTopic{Topic: r.Topics[0].Topic}
		for p := range int32(fakePartitions) {
			t.Partitions = append(t.Partitions, kmsg.MetadataResponseTopicPartition{Partition: p}) // one request keeps the seed's order
		}
		return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{t}}, nil
	case *kmsg.DescribeConfigsRequest:
		limit := kmsg.DescribeConfigsResponseResourceConfig{Name: "max.message.bytes", Value: new(strconv.Itoa(fakeBatchBytes))}
		resource := kmsg.DescribeConfigsResponseResource{Configs: []kmsg.DescribeConfigsResponseResourceConfig{limit}}
		if c.hidesConfigs {
			resource.ErrorCode = kerr.TopicAuthorizationFailed.Code
		}
		return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{resource}}, nil
	case *kmsg.InitProducerIDRequest:
		return &kmsg.InitProducerIDResponse{ProducerID: 7}, nil
	}
	if c.diesAfter == 1 {
		return nil, client.Transientf("down")
	}
	resp := &kmsg.ProduceResponse{Topics: make([]kmsg.ProduceResponseTopic, 1)}
	for _, p := range req.(*client.BrokerRequest).Request.(*kmsg.ProduceRequest).Topics[0].Partitions {
		resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, c.produce(p.Partition, bytes.Clone(p.Records)))
	}
	if c.diesAfter = max(c.diesAfter-1, 0); c.diesAfter == 1 {
		return nil, client.Transientf("the answer is lost")
	}
	return resp, nil
}

func (c *fakeCluster) produce(partition int32, b record.Batch) (answer kmsg.ProduceResponseTopicPartition) {
	answer.Partition = partition
	var reader record.Reader
	if err := reader.Reset(b, 1<<20); err != nil {
		panic(err)
	}
	var keys []int64
	for reader.Next() {
		r := reader.Record()
		if bytes.HasSuffix(r.Value, []byte("!")) && answer.ErrorCode == 0 {
			if answer.ErrorCode = kerr.InvalidRecord.Code; c.namesRecords {
				answer.ErrorRecords = []kmsg.ProduceResponseTopicPartitionErrorRecord{{RelativeOffset: int32(len(keys))}}
			}
		}
		keys = append(keys, must.Get(strconv.ParseInt(string(r.Key), 10, 64)))
	}
	switch {
	case len(b) > fakeBatchBytes:
		answer.ErrorCode, answer.ErrorRecords = kerr.MessageTooLarge.Code, nil
	case answer.ErrorCode != 0:
	case c.fails():
		answer.ErrorCode = kerr.NotEnoughReplicas.Code
	case bytes.Equal(b, c.lastBatch[partition]):
	case int(b.BaseSequence()) != len(c.logs[partition]):
		answer.ErrorCode = kerr.OutOfOrderSequenceNumber.Code
	default:
		if c.logs[partition], c.lastBatch[partition] = append(c.logs[partition], keys...), b; c.fails() {
			answer.ErrorCode = kerr.RequestTimedOut.Code
		}
	}
	return answer
}

// An outcome has the positions of a run's records by what the test has seen of them.
type outcome struct{ handed, bad, rejected []int64 }

func writeRandomly(t *testing.T, c *fakeCluster, rejects bool) (o outcome, _ Result, err error) {
	options := Options{Partitioner: partitioner.CRC32}
	if rejects {
		options.Reject = func(r *Refusal) error {
			if o.rejected = append(o.rejected, r.Position); string(r.Record.Key) != fmt.Sprint(r.Position) {
				t.Errorf("position %d is rejected with the key %s", r.Position, r.Record.Key)
			}
			return nil
		}
	}
	w := must.Get(Open(t.Context(), client.CoordinatorAdmin(c.request), "t", options))
	random := rand.New(rand.NewPCG(c.Uint64(), 0))
	badOneIn := []int{4, 40, 1000}[random.IntN(3)]
	var key []byte // is used again, which the writer must not notice
	for n := int64(0); n < 120 && err == nil; n++ {
		key = strconv.AppendInt(key[:0], n, 10)
		r := &kgo.Record{Key: key, Value: bytes.Repeat([]byte("v"), random.IntN(60))}
		if o.handed = append(o.handed, n); random.IntN(badOneIn) == 0 {
			o.bad, r.Value = append(o.bad, n), [][]byte{[]byte("!"), make([]byte, fakeBatchBytes)}[random.IntN(2)]
		}
		if err = w.Write(t.Context(), r, n); err == nil && random.IntN(50) == 0 {
			err = w.Flush(t.Context())
		}
	}
	err = w.Flush(t.Context())
	return o, w.Result(), err
}

func TestTheResultSaysWhatTheTopicHas(t *testing.T) {
	tally := seeds.NewTally(t, seeds.Bounds{
		"rejects": seeds.AtLeast(0.2), "a stop at a refusal": seeds.AtLeast(0.15), "a doubt": seeds.AtLeast(0.05),
		"records beyond a missing one": seeds.AtLeast(0.05),
	})
	for _, seed := range (seeds.Plan{Default: 200, CI: 1000, Long: 20000}).List() {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				c := &fakeCluster{Rand: random, failOneIn: 6, hidesConfigs: random.IntN(2) == 0, namesRecords: random.IntN(2) == 0}
				if random.IntN(4) == 0 {
					c.diesAfter = 2 + random.IntN(8)
				}
				rejects := random.IntN(2) == 0
				o, result, err := writeRandomly(t, c, rejects)
				checkResult(t, c, o, result)
				refusal, stopped := errors.AsType[*Refusal](err)
				switch {
				case errors.Is(err, ErrStalled) && c.diesAfter == 1:
				case !rejects && len(o.bad) > 0:
					if !stopped || refusal.Position != o.bad[0] || result.Missing[0] != o.bad[0] {
						t.Errorf("%d is the first bad record, but the error is %v, and %v are missing", o.bad[0], err, result.Missing)
					}
					checkNothingFollows(t, c, o.bad[0])
				case err != nil || !slices.Equal(o.rejected, o.bad) || len(result.Missing) > 0:
					t.Errorf("%v are bad, %v rejected and %v missing: %v", o.bad, o.rejected, result.Missing, err)
				}
				tally.Add(map[string]bool{
					"rejects": len(o.rejected) > 0, "a stop at a refusal": stopped, "a doubt": len(result.Doubtful) > 0,
					"records beyond a missing one": len(result.Beyond) > 0,
				})
			})
		})
	}
}

func checkResult(t *testing.T, c *fakeCluster, o outcome, result Result) {
	for _, log := range c.logs {
		if !slices.IsSorted(log) || len(slices.Compact(slices.Clone(log))) != len(log) {
			t.Errorf("a partition has %v", log)
		}
	}
	stored, written := slices.Concat(c.logs[:]...), int64(0)
	for _, n := range o.handed {
		claimed := !slices.Contains(result.Missing, n) && !slices.Contains(o.rejected, n)
		if claimed {
			written++
		}
		if claimed != slices.Contains(stored, n) && !slices.Contains(result.Doubtful, n) {
			t.Errorf("that %d is written is %v by the result, and the topic has %v", n, claimed, stored)
		}
		if beyond := claimed && len(result.Missing) > 0 && n > result.Missing[0]; beyond != slices.Contains(result.Beyond, n) {
			t.Errorf("%d and %+v", n, result)
		}
	}
	if written != result.Written {
		t.Errorf("%d are written, but the result is %+v", written, result)
	}
}

func checkNothingFollows(t *testing.T, c *fakeCluster, refused int64) {
	log := c.logs[partitioner.CRC32.Partition(fmt.Append(nil, refused), fakePartitions)]
	if len(log) > 0 && log[len(log)-1] > refused {
		t.Errorf("%d was refused, and its partition has %v", refused, log)
	}
}
