package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/internal/wire/peer"
	"github.com/quire-log/quire/quiretest"
)

// BenchmarkBesidePlainCopy alternates a backup with a copy of the segment files to the same store, and a restore with a copy
// back to fsynced files. The copies use objects of the same size, as many at once. QUIRE_BACKUP_URL names an empty store.
func BenchmarkBesidePlainCopy(b *testing.B) {
	const partitions, valueBytes, records = 4, 1 << 10, 256 << 10
	ctx, dir := b.Context(), b.TempDir()
	store, err := Open(cmp.Or(os.Getenv("QUIRE_BACKUP_URL"), "file://"+b.TempDir()))
	ok(b, err)
	defer store.Close()
	seeds := quiretest.StartCluster(b, 1, quiretest.OnDisk(dir), quiretest.WithTopic("t", partitions), quiretest.With("log.segment.delete.delay.ms", "0")).Addrs()
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(64<<10), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	ok(b, err)
	defer client.Close()
	pool := peer.NewPool(&peer.Dialer{Silence: time.Minute})
	defer pool.Close()
	cluster, value := transfer.NewCluster(pool, seeds), make([]byte, valueBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it never fails
	fill := func(n int) {
		first := kgo.AbortingFirstErrPromise(client)
		for range n {
			client.Produce(ctx, &kgo.Record{Topic: "t", Value: value}, first.Promise())
		}
		ok(b, errors.Join(client.Flush(ctx), first.Err()))
	}
	fill(records)
	var parts []*io.SectionReader
	files, err := filepath.Glob(dir + "/*/t-*/*.log")
	ok(b, err)
	for _, name := range files {
		f, err := os.Open(name)
		ok(b, err)
		defer f.Close()
		info, err := f.Stat()
		ok(b, errors.Join(err, f.Sync()))
		for pos := int64(0); pos < info.Size(); pos += defaultPackBytes {
			parts = append(parts, io.NewSectionReader(f, pos, min(defaultPackBytes, info.Size()-pos)))
		}
	}
	eachPart := func(do func(key string, part *io.SectionReader) error) error {
		var work errgroup.Group
		work.SetLimit(putsAtOnce)
		for i, part := range parts {
			work.Go(func() error { return do(fmt.Sprint("plain/", i), part) })
		}
		return work.Wait()
	}
	took := map[string]time.Duration{}
	timed := func(name string, do func() error) {
		began := time.Now()
		ok(b, do())
		took[name] += time.Since(began)
	}
	var full *Created
	for b.Loop() {
		timed("up", func() error {
			return eachPart(func(key string, part *io.SectionReader) error {
				content := make([]byte, part.Size())
				_, err := part.ReadAt(content, 0)
				return errors.Join(err, objectstore.PutBytes(ctx, store, key, content))
			})
		})
		timed("backup", func() (err error) {
			full, err = Create(ctx, cluster, store, CreateOptions{Topics: []string{"t"}, Full: true})
			return err
		})
		timed("down", func() error {
			return eachPart(func(key string, part *io.SectionReader) error {
				content := make([]byte, part.Size())
				f, err := os.Create(filepath.Join(dir, strings.ReplaceAll(key, "/", "-")))
				if err = errors.Join(err, store.Read(ctx, key, 0, content)); err != nil {
					return err
				}
				_, err = f.Write(content)
				return errors.Join(err, f.Sync(), f.Close())
			})
		})
		timed("restore", func() error {
			_, err := restore(ctx, cluster, store, RestoreOptions{Topics: map[string]string{"t": "copy"}})
			return err
		})
		_, err = kadm.NewClient(client).DeleteTopic(ctx, "copy")
		ok(b, errors.Join(err, prune(ctx, store), eachPart(func(key string, _ *io.SectionReader) error {
			return errors.Join(store.Delete(ctx, key), os.Remove(filepath.Join(dir, strings.ReplaceAll(key, "/", "-"))))
		})))
	}
	fill(records / 100)
	next, err := Create(ctx, cluster, store, CreateOptions{Topics: []string{"t"}})
	ok(b, err)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(100*took["up"].Seconds()/took["backup"].Seconds(), "backup-%")
	b.ReportMetric(100*took["down"].Seconds()/took["restore"].Seconds(), "restore-%")
	b.ReportMetric(float64(full.Bytes())*float64(b.N)/1e6/took["backup"].Seconds(), "backup-MB/s")
	b.ReportMetric(float64(full.Bytes())*float64(b.N)/1e6/took["restore"].Seconds(), "restore-MB/s")
	b.ReportMetric(100*float64(next.Written)/float64(full.Written), "increment-%")
}
