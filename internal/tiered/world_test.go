package tiered

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

var (
	must       = storagetest.Must
	errCrashed = errors.New("crashed")
)

// A world is a partition of the remote metadata and an object store, which outlive brokers.
type world struct {
	mu        sync.Mutex
	batches   [][]byte
	objects   map[string][]byte
	stepsLeft int               // until the crash; negative for never
	late      []byte            // an append that a crash left in flight
	inFlight  map[string][]byte // the objects that a crash left in flight
	reads     int
	hang      chan struct{}
}

func newWorld() *world {
	return &world{objects: map[string][]byte{}, inFlight: map[string][]byte{}, stepsLeft: -1}
}

// step can crash before and after a change.
func (w *world) step(change func()) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, do := range []func(){change, func() {}} {
		if w.stepsLeft == 0 {
			return errCrashed
		}
		w.stepsLeft--
		do()
	}
	return nil
}

func (w *world) commit(b record.Batch) {
	b.SetBaseOffset(storage.Offset(len(w.batches)))
	w.batches = append(w.batches, b)
}

func (w *world) append(_ context.Context, b record.Batch) (end storage.Offset, err error) {
	if err = w.step(func() { w.commit(b); end = storage.Offset(len(w.batches)) }); end == 0 && w.late == nil {
		w.late = b
	}
	return end, err
}

func (w *world) read(_ context.Context, from storage.Offset) ([]byte, storage.Offset, error) {
	return bytes.Join(w.batches[from:], nil), storage.Offset(len(w.batches)), nil
}

func (*world) bounds(context.Context) (start, end storage.Offset, _ error) { return 0, 0, nil }

func (w *world) Put(_ context.Context, key string, content *io.SectionReader, crc uint32) error {
	p, err := io.ReadAll(content)
	if err != nil || objectstore.Checksum(0, p) != crc {
		return errors.Join(err, errors.New("wrong checksum"))
	}
	if err = w.step(func() { w.objects[key] = p }); err != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.inFlight[key] = p
	}
	return err
}

func (w *world) Read(_ context.Context, key string, pos int64, parts ...[]byte) error {
	if w.hang != nil {
		<-w.hang
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.objects[key] == nil {
		return objectstore.DamagedError{Err: fs.ErrNotExist}
	}
	w.reads++
	for _, p := range parts {
		if _, err := bytes.NewReader(w.objects[key]).ReadAt(p, pos); err != nil {
			return err
		}
		pos += int64(len(p))
	}
	return nil
}

func (w *world) Delete(_ context.Context, key string) error {
	return w.step(func() { delete(w.objects, key) })
}

func (*world) Close() {}

// A broker leads one partition. twin has the same records and is not tiered.
type broker struct {
	*testing.T
	*tier
	leadership
	disk    *vfs.Mem
	catalog *catalog
	image   *metadata.Image
	twin    *storage.Log

	diskFilling atomic.Bool
	deposed     atomic.Bool
}

func (w *world) newBroker(t *testing.T) *broker {
	b := &broker{T: t, disk: storagetest.NewMem(t), twin: storagetest.Open(t, storagetest.NewMem(t), storagetest.Config())}
	t.Cleanup(b.twin.Abandon)
	b.topicID, b.image = kmeta.UUID{1}, metadata.Empty()
	b.setTiered("true", &kmeta.TopicRecord{Name: "t", TopicID: b.topicID})
	b.start(w)
	return b
}

// setTiered changes the cluster metadata, but does not tell the log.
func (b *broker) setTiered(value string, before ...kmeta.Record) {
	change := &kmeta.ConfigRecord{ResourceType: metadata.TopicResource, ResourceName: "t", Name: metadata.TieredKey, Value: &value}
	img, _, err := metadata.NewReplayer(b.image).Replay(append(before, change), b.image.Offset()+10, 0)
	must(b, err)
	b.image, b.tieredAt = img, img.Offset()
}

func (b *broker) start(w *world) {
	cfg := storagetest.Config()
	cfg.Tiered, cfg.LocalRetentionMs, cfg.LocalRetentionBytes, cfg.RemoteLookupMs = true, -1, 1, 60_000
	o := storagetest.Options(b.disk, cfg)
	o.DiskFilling = &b.diskFilling
	log, err := storage.OpenLog(o)
	must(b, err)
	b.log = log
	b.Cleanup(b.log.Abandon)
	b.TopicPartition, b.highWatermark, b.catalog = b.log.Partition(), b.log.EndOffset, newCatalog(w, 1)
	b.leads = func() bool { return !b.deposed.Load() }
	b.tier = newTier(b.Context(), w, func() config.Layers { return config.Layers{} }, func(namedPartition, error) {}, func(bool) error {
		return nil
	})
	b.blocks.capacity = blockCacheBytesMin // whatever memory this machine has
	must(b, b.catalog.refresh(b.ctx), b.inform())
}

func (b *broker) inform() error {
	image := func() *metadata.Image { return b.image }
	err := remotelog.Of(b.log).SetSegments(b.catalog.finishedSegments(b.namedPartition, reader{b.tier, b.namedPartition}, image))
	return errors.Join(err, b.confirmCopies(b.catalog, b.namedPartition, b.log))
}

func (b *broker) configure(change func(*storage.Config)) {
	cfg := b.log.Config()
	change(&cfg)
	b.log.SetConfig(cfg)
}

func (b *broker) add(batch []byte, origin storage.Origin) {
	for _, l := range []*storage.Log{b.log, b.twin} {
		must(b, storagetest.ErrOf(l.Append(slices.Clone(batch), storage.AppendOptions{LeaderEpoch: b.epoch, Origin: origin})))
	}
}

func (b *broker) addRecords(r *rand.Rand, producer int64, size int) {
	batch := record.NewBuilder()
	if producer >= 0 {
		batch.ProducerID, batch.ProducerEpoch, batch.BaseSequence, batch.Attributes = producer, 0, 0, record.AttrTransactional
	}
	for range 1 + r.IntN(3) {
		batch.Add(record.Record{Timestamp: 10*int64(b.log.EndOffset()) + 1 + r.Int64N(100), Key: fmt.Append(nil, "key-", (int(b.log.EndOffset())+batch.Len())%5), Value: bytes.Repeat([]byte{byte(r.Uint32())}, r.IntN(size))})
	}
	p, err := batch.Batch(nil)
	must(b, err)
	b.add(p, storage.FromClient)
}

// fill appends batches with unordered timestamps, and transactions that span segments.
func (b *broker) fill(seed uint64, batches, size int) {
	r := rand.New(rand.NewPCG(seed, 0))
	for open := []int64{}; batches > 0 || len(open) > 0; batches-- {
		switch n := r.IntN(6); {
		case len(open) > 0 && (n == 0 || batches <= 0):
			b.add(record.AppendEndTxnMarker(nil, open[0], 0, r.IntN(3) == 0, 0, 10*int64(b.log.EndOffset())), storage.FromCoordinator)
			open = open[1:]
		case n == 1:
			open = append(open, int64(b.log.EndOffset()))
			b.addRecords(r, open[len(open)-1], size)
		default:
			b.addRecords(r, -1, size)
		}
	}
	must(b, b.log.Flush())
}

// work uploads and deletes until nothing is left to do. Local retention runs after a failure too.
func (b *broker) work() (err error) {
	for idle := 0; idle < 2 && err == nil; idle++ {
		var uploaded bool
		if uploaded, err = b.deleteAndUpload(b.catalog, b.leadership); uploaded {
			idle = -1
		}
		must(b, b.catalog.refresh(b.ctx), b.inform(), storagetest.ErrOf(b.log.DeleteOldSegments(b.log.EndOffset())))
	}
	return err
}

// skipLateArrivalWait acts as if lateArrivalWait had passed, for a test with a real clock.
func (b *broker) skipLateArrivalWait() {
	segments := b.catalog.partition(b.namedPartition).segments
	for id, s := range segments {
		if s.awaitsLateObjects() {
			s.firstDeleted = s.firstDeleted.Add(-lateArrivalWait)
			segments[id] = s
		}
	}
}

// readAt also reports whether a read_committed consumer would drop the records of the first batch.
func readAt(l *storage.Log, offset storage.Offset, size int64) ([]byte, bool, error) {
	d, err := l.Read(offset, storage.ReadOptions{Limit: l.EndOffset(), MaxBytes: size, MinOneBatch: true, RemoteDeadline: time.Now().Add(time.Minute)})
	if err != nil {
		return nil, false, err
	}
	defer d.Release()
	var out bytes.Buffer
	for _, r := range d.Regions {
		if _, err := r.WriteTo(&out); err != nil {
			return nil, false, err
		}
	}
	aborted, err := l.AbortedIn(&d, offset)
	first := record.Batch(out.Bytes())
	return first, !first.IsControl() && slices.ContainsFunc(aborted, func(a storage.AbortedTransaction) bool {
		return a.ProducerID == first.ProducerID() && a.FirstOffset <= first.BaseOffset()
	}), err
}

// compare wants the tiered log to answer as its twin does, from its log start offset on.
func (b *broker) compare() {
	b.Helper()
	if must(b, storagetest.ErrOf(b.twin.DeleteRecords(b.log.StartOffset()))); b.log.EndOffset() != b.twin.EndOffset() {
		b.Fatalf("the log ends at %d, want %d", b.log.EndOffset(), b.twin.EndOffset())
	}
	for o := b.twin.StartOffset(); o < b.twin.EndOffset(); o++ {
		got, gotAborted, err := readAt(b.log, o, 1)
		want, wantAborted, twinErr := readAt(b.twin, o, 1)
		if must(b, err, twinErr); !bytes.Equal(got, want) || gotAborted != wantAborted {
			b.Fatalf("offset %d: %d bytes, aborted %v; want %d bytes, %v", o, len(got), gotAborted, len(want), wantAborted)
		}
		at, err := b.log.OffsetForTime(10 * int64(o))
		wantAt, twinErr := b.twin.OffsetForTime(10 * int64(o))
		if must(b, err, twinErr); at != wantAt {
			b.Fatalf("time %d: %+v, want %+v", 10*o, at, wantAt)
		}
	}
}
