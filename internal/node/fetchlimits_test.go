package node

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/memnet"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/kafkatest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// simulatedNode starts a node on a network in memory, as the simulated clock needs it.
func simulatedNode(t *testing.T, o Options) (*Node, *dataClient) {
	o.Hooks.Network = new(memnet.Network)
	n := startWith(t, o)
	return n, dialSimulated(t, n, n.Addr())
}

func dialSimulated(t *testing.T, n *Node, address string) *dataClient {
	nc := must.Get(n.options.Hooks.Network.DialContext(t.Context(), "tcp", address))
	t.Cleanup(func() { must.Succeed(t, nc.Close()) })
	return &dataClient{t: t, nc: nc}
}

// A fetchRig is a node on the simulated clock, with a topic t whose segments have 1 MiB.
type fetchRig struct {
	*dataClient
	node  *Node
	reads atomic.Int64 // of the files of t
}

func newFetchRig(t *testing.T, partitions int32) *fetchRig {
	r := &fetchRig{}
	r.node, r.dataClient = simulatedNode(t, Options{FS: readCountingFS{vfs.NewMem(), &r.reads}, Properties: local()})
	r.topic("t", partitions, "segment.bytes", "1048576")
	return r
}

// add appends a record with a value of that size, and returns the size of its batch.
func (r *fetchRig) add(partition, valueBytes int) int {
	p, batch := r.node.broker.replicas.Partition("t", int32(partition)), pack(r.t, nil, strings.Repeat("v", valueBytes))
	must.Succeed(r.t, storagetest.ErrOf(p.Append(batch, 1, storage.AppendOptions{})))
	synctest.Wait()
	return len(batch)
}

type readCountingFS struct {
	vfs.FS
	reads *atomic.Int64
}

func (fs readCountingFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := fs.FS.OpenFile(name, flag, perm)
	if err != nil || !strings.Contains(name, "/t-") {
		return f, err
	}
	return readCountingFile{f, fs.reads}, nil
}

type readCountingFile struct {
	vfs.File
	reads *atomic.Int64
}

func (f readCountingFile) ReadAt(p []byte, pos int64) (int, error) {
	f.reads.Add(1)
	return f.File.ReadAt(p, pos)
}

func limitedFetch(partitionBytes, responseBytes int32, offsets ...int64) *kmsg.FetchRequest {
	req := kafkatest.Fetch(12, kafkatest.FetchTopic("t", [16]byte{}, offsets...))
	req.MaxBytes = responseBytes
	for i := range offsets {
		req.Topics[0].Partitions[i].PartitionMaxBytes = partitionBytes
	}
	return req
}

func fetchedBytes(resp kmsg.Response) (total int) {
	for _, p := range resp.(*kmsg.FetchResponse).Topics[0].Partitions {
		total += len(p.RecordBatches)
	}
	return total
}

// Every partition always has records, of which many exceed a limit. keeps storage I40
func TestASessionSendsNoFragmentAloneAndStarvesNoPartition(t *testing.T) {
	const partitions = 5
	for version := int16(7); version <= 12; version++ {
		synctest.Test(t, func(t *testing.T) {
			r, random := newFetchRig(t, partitions), rand.New(rand.NewPCG(uint64(version), 0))
			offsets, servedIn := make([]int64, partitions), make([]int32, partitions)
			var session int32
			for round := range int32(60) {
				for p := range partitions {
					r.add(p, random.IntN(100<<(2*p)))
				}
				req := kafkatest.Version(limitedFetch(4000, random.Int32N(12_000), offsets...), version)
				req.SessionID, req.SessionEpoch = session, round
				resp := r.ask(req).(*kmsg.FetchResponse)
				session = resp.SessionID
				for _, p := range resp.Topics[0].Partitions {
					if _, err := record.FirstEntry(p.RecordBatches); len(p.RecordBatches) > 0 && errors.Is(err, io.ErrUnexpectedEOF) {
						t.Fatalf("v%d, round %d: partition %d got only a fragment", version, round, p.Partition)
					}
					if first, err := record.FirstEntry(p.RecordBatches); err == nil {
						offsets[p.Partition], servedIn[p.Partition] = int64(first.LastOffset())+1, round
					}
				}
				for p, last := range servedIn {
					if round-last >= partitions {
						t.Fatalf("v%d: partition %d got nothing in the rounds %d to %d", version, p, last+1, round)
					}
				}
			}
		})
	}
}

func TestWhenAFetchWaitsForItsMinimumBytes(t *testing.T) {
	const kB, maxWait = 1000, 10 * time.Second
	for name, c := range map[string]struct {
		before                   [2][]int // the sizes of the records of each partition
		eachSecond               []int    // appended to partition 0 while the fetch waits
		minBytes, partitionBytes int32
		waits                    time.Duration
		atLeast                  int
	}{
		"too few bytes":               {[2][]int{{kB}}, []int{kB}, 5 * kB, 900 * kB, maxWait, 2 * kB},
		"enough bytes arrive":         {[2][]int{{kB}, {kB}}, []int{kB, 2 * kB}, 5 * kB, 900 * kB, 2 * time.Second, 5 * kB},
		"an older segment":            {[2][]int{{600 * kB, 600 * kB}}, nil, 5000 * kB, 900 * kB, 0, 600 * kB},
		"the segment rolls":           {[2][]int{{600 * kB}}, []int{600 * kB}, 5000 * kB, 900 * kB, time.Second, 600 * kB},
		"a backlog above its limit":   {[2][]int{{kB, 9 * kB}}, nil, 5 * kB, 2 * kB, maxWait, kB},
		"a first batch above a limit": {[2][]int{{9 * kB}}, nil, 5 * kB, 2 * kB, 0, 9 * kB},
		"such a batch arrives":        {[2][]int{}, []int{9 * kB}, 5 * kB, 2 * kB, time.Second, 9 * kB},
		"a batch that does not fit":   {[2][]int{{kB}, {9 * kB}}, nil, 5 * kB, 4 * kB, 0, kB},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newFetchRig(t, 2)
			for p, sizes := range c.before {
				for _, size := range sizes {
					r.add(p, size)
				}
			}
			req := limitedFetch(c.partitionBytes, 50<<20, 0, 0)
			req.MinBytes, req.MaxWaitMillis = c.minBytes, int32(maxWait.Milliseconds())
			began := time.Now()
			r.send(req)
			for _, size := range c.eachSecond {
				time.Sleep(time.Second)
				r.add(0, size)
			}
			if got, waited := fetchedBytes(r.receive(req)), time.Since(began); got < c.atLeast || waited != c.waits {
				t.Errorf("%s: %d bytes after %v, want at least %d after %v", name, got, waited, c.atLeast, c.waits)
			}
		})
	}
}

// keeps api I7
func TestAWaitingFetchReadsNothingAtAnAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, req := newFetchRig(t, 3), limitedFetch(1<<20, 50<<20, 0, 0, 0)
		req.MinBytes, req.MaxWaitMillis = 1<<20, 5000
		written := r.add(0, 500) + r.add(1, 500) + r.add(2, 500)
		r.send(req)
		synctest.Wait()
		r.reads.Store(0)
		for i := range 300 {
			written += r.add(i%3, 500)
		}
		if reads := r.reads.Load(); reads > 0 {
			t.Errorf("300 appends caused %d reads", reads)
		}
		if got := fetchedBytes(r.receive(req)); got != written || r.reads.Load() == 0 {
			t.Errorf("the response has %d of %d bytes, from %d reads", got, written, r.reads.Load())
		}
	})
}
