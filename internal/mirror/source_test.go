package mirror_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/quiretest"
)

// suspend makes the mirror's requests to a cluster wait until resume, so that it sees no error meanwhile.
func (p *place) suspend() (resume func()) {
	resumed := make(chan struct{})
	p.setHook(func(_ kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
		<-resumed
		return send()
	})
	time.Sleep(2 * time.Second)
	return func() { close(resumed) }
}

// snapshot copies the disk of node 1, and returns the function that rolls back to it.
func (p *place) snapshot(dir string) (rollBack func()) {
	saved := p.t.TempDir()
	p.Stop(1)
	must.Succeed(p.t, os.CopyFS(saved, os.DirFS(dir)))
	p.Restart(1)
	return func() {
		p.Stop(1)
		guardtest.Expect(p.t, guardtest.LostWrites...)
		must.Succeed(p.t, errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(saved))))
		p.Restart(1)
		p.reconnect()
	}
}

func onDisk(t *testing.T, dir string) *place {
	return newPlace(t, 1, quiretest.OnDisk(dir), quiretest.With("log.index.size.max.bytes", "1200"))
}

// The source comes back with the same leader epochs and producer ids, and is shorter, as long, or longer. keeps I2, I4
func TestASourceThatWasTruncatedStopsItsPartition(t *testing.T) {
	for n := range 9 {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			p := newPair(onDisk(t, dir), newPlace(t, 1))
			p.from.kind = kind(n % 3)
			p.from.CreateTopic("t", 2)
			p.from.write("a=1")
			rollBack := p.from.snapshot(dir)
			p.from.reconnect()
			p.from.write("a=2", "a=3")
			p.start()
			rollForward := p.from.snapshot(dir)
			settle()
			resume := p.from.suspend()
			rollBack()
			p.from.write([]string{"a=x", "a=y", "a=z"}[:1+n/3]...)
			resume()
			contains(t, p.tryPromote(), "truncated")
			contains(t, p.verify(), "another record at offset 1")
			settle()
			p.wantState(mirror.Stopped, "partition 0: the source")

			p.kill()
			p.from.write("a=more", "a=more", "a=more")
			must.Succeed(t, p.from.trim("t", 0, 4)) // no evidence is left
			p.from.commit("g", 2)
			produce(t, p.from.client, "t", 1, "a=other")
			p.start()
			same(t, "the copy", p.to.values(), "1 2 3 other")
			same(t, "the group's offset", p.to.committed("g").At, int64(0))

			rollForward()
			p.from.write("a=4")
			settle()
			same(t, "the partition whose source is back", p.to.read("t")[0], p.from.read("t")[0])
		})
	}
}

// firstFetches covers the fetches of a mirror's preflight checks, and the first ones of its fetcher.
const firstFetches = 4

// failFetch makes one fetch fail, counted from 0, and each other take a millisecond. It returns the number of fetches so far.
func (p *place) failFetch(n int64) *atomic.Int64 {
	var fetches atomic.Int64
	p.setHook(func(req kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
		if req.Key() != kmsg.Fetch.Int16() {
			return send()
		}
		if fetches.Add(1) == n+1 {
			return nil, io.ErrUnexpectedEOF
		}
		time.Sleep(time.Millisecond)
		return send()
	})
	return &fetches
}

// keeps I2
func TestTheLastBatchIsComparedAfterAFailedFetch(t *testing.T) {
	for n := range int64(firstFetches) {
		withPair(t, oldKafka, func(t *testing.T, p *pair) {
			p.from.write("a=1", "a=2")
			p.start()
			p.kill()
			p.from.deleteTopic("t")
			p.from.CreateTopic("t", 1)
			p.from.write("a=x", "a=y", "a=z")
			p.from.failFetch(n)
			p.start()
			same(t, "the copy", p.to.values(), "1 2")
			p.wantState(mirror.Stopped, "recreated")
		})
	}
}

// A throttled response has no partitions, and so no error for a topic that is being replaced. keeps I2
func TestTheLastBatchIsComparedAfterThrottledFetches(t *testing.T) {
	withPair(t, oldKafka, func(t *testing.T, p *pair) {
		p.from.write("a=1", "a=2")
		p.start()
		p.from.setHook(func(req kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
			if req.Key() == kmsg.Fetch.Int16() {
				return &kmsg.FetchResponse{ThrottleMillis: 300}, nil
			}
			return send()
		})
		time.Sleep(2 * copying.UnwatchedMax)
		p.from.deleteTopic("t")
		p.from.CreateTopic("t", 1)
		p.from.write("a=x", "a=y", "a=z")
		p.from.setHook(nil)
		settle()
		same(t, "the copy", p.to.values(), "1 2")
		p.wantState(mirror.Stopped, "recreated")
	})
}

func TestAnIdleSourceGetsFewFetchesAfterAFailedOne(t *testing.T) {
	for n := range int64(firstFetches) {
		withEachKind(t, func(t *testing.T, p *pair) {
			p.from.write("a=1")
			fetches, began := p.from.failFetch(n), time.Now()
			p.start()
			if got, most := fetches.Load(), 2*int64(time.Since(began)/copying.FetchWait); got <= n || got > most {
				t.Fatalf("the source got %d fetches, want %d to %d", got, n+1, most)
			}
			p.wantEqual()
		})
	}
}

func TestATargetThatWasRolledBackIsFilledAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		p := newPair(newPlace(t, 1), onDisk(t, dir))
		p.from.CreateTopic("t", 1)
		p.from.write("a=1")
		p.start()
		rollBack := p.to.snapshot(dir)
		p.from.write("a=2")
		settle()
		rollBack()
		settle()
		p.wantEqual()
	})
}

func TestADeletedOrRecreatedSourceLeavesTheCopy(t *testing.T) {
	for _, unseen := range []bool{false, true} {
		withEachKind(t, func(t *testing.T, p *pair) {
			p.from.write("a=1", "a=2")
			p.start()
			resume := func() {}
			if unseen {
				resume = p.from.suspend()
			}
			p.from.deleteTopic("t")
			if !unseen {
				settle()
				p.wantState(mirror.Stopped, "was deleted")
			}
			p.from.CreateTopic("t", 1, "retention.ms=100000")
			p.from.write("a=x", "a=y", "a=z")
			resume()
			settle()
			p.wantState(mirror.Stopped, "recreated")
			same(t, "the copy", p.to.values(), "1 2")
			same(t, "its configs", p.to.configs(), map[string]string{})

			p.to.deleteTopic("t")
			settle()
			p.wantEqual()
		})
	}
}

func TestATopicThatWasUnknownForAWhileContinues(t *testing.T) {
	withPair(t, oldKafka, func(t *testing.T, p *pair) {
		p.from.write("a=1")
		p.start()
		p.from.setHook(func(_ kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
			resp, err := send()
			if m, ok := resp.(*kmsg.MetadataResponse); ok && err == nil {
				m.Topics = nil
			}
			return resp, err
		})
		settle()
		p.from.write("a=2")
		p.from.setHook(nil)
		settle()
		p.wantState("mirroring", "")
		p.wantEqual()
	})
}

func TestRetentionThatPassesTheMirrorIsReported(t *testing.T) {
	for _, start := range []int64{3, 4, 6} { // before, inside and after the last batch
		withPair(t, quire, func(t *testing.T, p *pair) {
			writer := p.from.begin("x")
			produce(t, writer, "t", 0, "a=1")
			p.start()
			p.kill()
			p.from.end(writer, kgo.TryCommit) // the copy never gets this marker
			settle()
			p.from.write("a=2")
			batcher := p.from.newClient(kgo.ProducerLinger(time.Second), kgo.DefaultProduceTopic("t"))
			batch := []*kgo.Record{kgo.StringRecord("3"), kgo.StringRecord("4"), kgo.StringRecord("5")}
			must.Succeed(t, batcher.ProduceSync(t.Context(), batch...).FirstErr())
			must.Succeed(t, p.from.trim("t", 0, start))
			p.start()
			p.wantEqual()
			p.wantState("mirroring", fmt.Sprint("deleted offsets 1 to ", start-1))
			p.from.write("a=6")
			contains(t, p.promote().Warnings, "has a gap")
			p.wantEqual()
		})
	}
}

func (p *place) compact() {
	for key, value := range map[string]string{
		"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": "1000",
	} {
		p.configure(key, &value)
	}
}

// clean lets the log cleaner remove all that it may, tombstones and markers too.
func (p *place) clean() {
	for range 5 {
		time.Sleep(3 * time.Second)
		p.write("roll=r")
	}
}

func TestACopyIsCompactedAndExpires(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.compact()
		p.start()
		p.from.write("a=1", "b=1", "a=2", "b")
		p.from.clean()
		settle()
		same(t, "the copy", p.to.values(), "2 r r")
		p.from.configure("cleanup.policy", new("delete"))
		p.from.configure("retention.ms", new("60000"))
		settle()
		p.kill()
		time.Sleep(time.Minute)
		same(t, "the copy", p.to.values(), "")
		p.from.write("a=3")
		p.start()
		p.wantEqual()
	})
}

// keeps I3
func TestAMissedTombstoneOrMarkerStopsItsPartition(t *testing.T) {
	for _, missed := range []string{"value", "tombstone", "marker"} {
		withPair(t, kafka, func(t *testing.T, p *pair) {
			p.from.compact()
			writer := p.from.begin("x")
			produce(t, writer, "t", 0, "a=1")
			if missed != "marker" {
				p.from.end(writer, kgo.TryCommit)
			}
			p.from.write("kept=1")
			p.start()
			p.kill()
			switch missed {
			case "value":
				p.from.write("a=2", "a=3")
			case "tombstone":
				p.from.write("a")
			case "marker": // the producer's next commit would commit the aborted record
				p.from.end(writer, kgo.TryAbort)
				writer = p.from.begin("x")
				produce(t, writer, "t", 0, "b=1")
				p.from.end(writer, kgo.TryCommit)
			}
			p.from.clean()
			must.Succeed(t, p.tryStart())
			time.Sleep(time.Second)
			p.kill() // the mark must outlive it
			p.start()
			if missed == "value" {
				p.wantState("mirroring", "")
				p.promote()
				same(t, "the differences", p.verify(), "")
				return
			}
			p.wantState(mirror.Stopped, "record at offset 0 that the source has deleted")
			contains(t, p.verify(), "record at offset 0 that the source has deleted")
			contains(t, p.tryPromote(), "has stopped")
		})
	}
}

// asOldMessage turns a batch of one record into a message of format 0 or 1, compressed or not, by its offset.
func asOldMessage(t *testing.T, e record.Entry) []byte {
	var r record.Reader
	must.Succeed(t, r.ResetEntry(e, 1<<20))
	r.Next()
	offset := int64(e.BaseOffset())
	encode := func(at int64, codec record.Codec, value []byte) []byte {
		b := (&kmsg.MessageV0{Offset: at, Attributes: int8(codec), Value: value}).AppendTo(nil)
		if offset%2 == 1 {
			b = (&kmsg.MessageV1{Offset: at, Magic: 1, Attributes: int8(codec), Timestamp: e.MaxTimestamp(), Value: value}).AppendTo(nil)
		}
		binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
		binary.BigEndian.PutUint32(b[12:], crc32.ChecksumIEEE(b[16:]))
		return b
	}
	if offset < 2 {
		return encode(offset, record.None, r.Record().Value)
	}
	inner, err := record.Compress(nil, encode(offset*(1-offset%2), record.None, r.Record().Value), record.Gzip, record.DefaultLevel)
	must.Succeed(t, err)
	return encode(offset, record.Gzip, inner)
}

func TestOldMessageFormatsAreConverted(t *testing.T) {
	withPair(t, oldKafka, func(t *testing.T, p *pair) {
		p.from.setHook(func(_ kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
			resp, err := send()
			if fetched, ok := resp.(*kmsg.FetchResponse); ok && err == nil {
				partition := &fetched.Topics[0].Partitions[0]
				var old []byte
				for e := range transfer.Entries(partition.RecordBatches) {
					old = append(old, asOldMessage(t, e)...)
				}
				partition.RecordBatches = old
			}
			return resp, err
		})
		for n := range 5 {
			p.kill()
			p.from.write(fmt.Sprint("a=", n))
			p.start()
		}
		same(t, "the copy", p.to.values(), "0 1 2 3 4")
		same(t, "the differences", p.verify(), "")
	})
}

func TestAnAbortedTombstoneWhoseMarkerWasMissedStopsItsPartition(t *testing.T) {
	withPair(t, kafka, func(t *testing.T, p *pair) {
		p.from.compact()
		p.from.write("a=1")
		writer := p.from.begin("x")
		produce(t, writer, "t", 0, "a")
		p.start()
		p.kill()
		p.from.end(writer, kgo.TryAbort)
		writer = p.from.begin("x")
		produce(t, writer, "t", 0, "b=1")
		p.from.end(writer, kgo.TryCommit)
		p.from.clean()
		p.from.configure("delete.retention.ms", new("3600000"))
		p.to.configure("delete.retention.ms", new("3600000"))
		p.start()
		p.wantState(mirror.Stopped, "record at offset 1")
	})
}

func TestVerifyFindsATransactionThatAGapLeftOpen(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		first, second := p.from.begin("first"), p.from.begin("second")
		produce(t, first, "t", 0, "a=1")
		produce(t, second, "t", 0, "a=2")
		p.start()
		p.kill()
		for _, writer := range []*kgo.Client{second, first} {
			p.from.end(writer, kgo.TryCommit)
			settle()
		}
		p.from.write("a=3")
		must.Succeed(t, p.from.trim("t", 0, 3))
		p.start()
		contains(t, p.verify(), "wait at offset 3")
		p.promote()
		same(t, "the records", p.to.values(), "3")
	})
}
