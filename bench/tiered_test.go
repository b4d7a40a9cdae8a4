package bench

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/wire/peer"
)

const tieredSegmentBytes = 128 << 20

// BenchmarkTiered compares one partition with the SDK alone, which moves one object of a segment's size at a time. Each
// iteration adds 1 GiB of remote data. S3_ADDRESS is the host and port of a server such as clients/s3server.
func BenchmarkTiered(b *testing.B) {
	if os.Getenv("S3_ADDRESS") == "" {
		b.Skip("S3_ADDRESS is not set")
	}
	b.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	b.Setenv("KAFKA_BIN", "")
	for _, delay := range []time.Duration{0, 30 * time.Millisecond} {
		b.Run(fmt.Sprint("delay=", delay), func(b *testing.B) {
			address := os.Getenv("S3_ADDRESS")
			if delay > 0 {
				proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
				slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					time.Sleep(delay)
					proxy.ServeHTTP(w, r)
				}))
				defer slow.Close()
				address = slow.Listener.Addr().String()
			}
			eachClusterOf(b, 1, func(c *cluster) { c.measureTiered(address) })
		})
	}
}

func (c *cluster) measureTiered(address string) {
	c.set(fmt.Sprintf(`remote.log.storage.system.enable=true
remote.log.storage.url=s3://bench/%d?region=us-east-1&endpoint=http://%s
remote.log.manager.task.interval.ms=200
rlmm.config.remote.log.metadata.topic.num.partitions=1
log.local.retention.bytes=1
log.retention.check.interval.ms=200
log.segment.bytes=%d
`, time.Now().UnixNano(), address, tieredSegmentBytes)) // a store has one owner, so each cluster needs its own prefix
	c.start(0)
	c.create("live", 1, 0)
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.nodes[0].addr))
	c.must(err)
	defer cl.Close()
	sdk, err := minio.New(address, &minio.Options{Creds: credentials.NewEnvAWS(), Region: "us-east-1"})
	c.must(err)
	ctx, adm, batch, results := c.b.Context(), kadm.NewClient(cl), pack(128<<10, 1000), map[string][]float64{}
	const segments = 8
	rate := func(name string, times int, run func()) {
		began, before := time.Now(), c.cpu()
		for range times {
			run()
		}
		if !strings.HasPrefix(name, "sdk") {
			results[name+"-cpu-s/GiB"] = append(results[name+"-cpu-s/GiB"], c.cpu()-before)
		}
		results[name+"-MB/s"] = append(results[name+"-MB/s"], segments*tieredSegmentBytes/1e6/time.Since(began).Seconds())
	}
	perSegment, file, idle := tieredSegmentBytes/len(batch), filepath.Join(c.dir, "object"), c.peakMiB()
	c.must(os.WriteFile(file, bytes.Repeat(batch, perSegment), 0o600))
	for round := 0; c.b.Loop(); round++ {
		topic, end, objects := fmt.Sprint("t", round), int64(segments*perSegment)*int64(record.Batch(batch).Count()), 0
		key := func() string { objects++; return fmt.Sprint(objects % segments) }
		reaches := func(list func(context.Context, ...string) (kadm.ListedOffsets, error)) {
			c.await(func(ctx context.Context) bool {
				offsets, err := list(ctx, topic)
				return err == nil && offsets[topic][0].Offset >= end-int64(record.Batch(batch).Count())
			})
		}
		c.create(topic, 1, 0)
		c.must(pipeline(dial(c.b, c.nodes[0]), topic, 0, batch, segments*perSegment+1))
		c.warmPageCache(2 * segments * tieredSegmentBytes)
		rate("sdk-upload", segments, func() {
			_, err := sdk.FPutObject(ctx, "bench", key(), file, minio.PutObjectOptions{})
			c.must(err)
		})
		rate("upload", 1, func() {
			_, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "remote.storage.enable", Value: new("true")}}, topic)
			c.must(err)
			reaches(adm.ListLatestRemoteOffsets)
		})
		reaches(adm.ListLocalLogStartOffsets)
		sdkRead := func() error {
			for range segments {
				body, _, _, err := minio.Core{Client: sdk}.GetObject(ctx, "bench", key(), minio.GetObjectOptions{})
				if err != nil {
					return err
				}
				_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, make([]byte, 1<<20))
				if err := errors.Join(err, body.Close()); err != nil {
					return err
				}
			}
			return nil
		}
		rate("sdk-read", 1, func() { c.must(sdkRead()) })
		rate("read", 1, func() { c.must(c.replay(topic, end)) })
		results["p99-ms"] = append(results["p99-ms"], c.produceP99(func() error { time.Sleep(2 * time.Second); return nil }))
		results["sdk-read-p99-ms"] = append(results["sdk-read-p99-ms"], c.produceP99(sdkRead)) // the cost of sharing the machine
		results["replay-p99-ms"] = append(results["replay-p99-ms"], c.produceP99(func() error { return c.replay(topic, end) }))
	}
	for unit, values := range results {
		c.reportMedian(values, unit)
	}
	c.b.ReportMetric(c.peakMiB()-idle, "extra-MiB")
}

func (c *cluster) peakMiB() (peak float64) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.nodes[0].pid))
	c.must(err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, err = fmt.Sscan(rest, &peak)
	c.must(err)
	return peak / 1024
}

// replay fetches a topic up to an offset, 1 MiB at a time.
func (c *cluster) replay(topic string, end int64) error {
	conn, buf, req := dial(c.b, c.nodes[0]), make([]byte, 2<<20), kmsg.NewPtrFetchRequest()
	req.Version, req.MaxWaitMillis, req.MinBytes = 11, 500, 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20}}}}
	for next := &req.Topics[0].Partitions[0].FetchOffset; *next < end; {
		if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)); err != nil {
			return err
		}
		if _, err := io.ReadFull(conn, buf[:4]); err != nil {
			return err
		}
		body := buf[:binary.BigEndian.Uint32(buf)]
		if _, err := io.ReadFull(conn, body); err != nil {
			return err
		}
		resp, err := peer.DecodeResponse(req, 1, body)
		if err != nil {
			return err
		}
		p := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if p.ErrorCode != 0 {
			return kerr.ErrorForCode(p.ErrorCode)
		}
		for e, err := record.FirstEntry(p.RecordBatches); err == nil; e, err = record.FirstEntry(p.RecordBatches) {
			*next, p.RecordBatches = int64(e.LastOffset())+1, p.RecordBatches[len(e):]
		}
	}
	return nil
}

// produceP99 sends a small batch one millisecond after each response, while something else runs.
func (c *cluster) produceP99(during func() error) float64 {
	ctx, done := context.WithCancel(c.b.Context())
	var other errgroup.Group
	other.Go(func() error { defer done(); return during() })
	var ms []float64
	for conn, batch := dial(c.b, c.nodes[0]), pack(1<<10, 100); ctx.Err() == nil || len(ms) == 0; time.Sleep(time.Millisecond) {
		began := time.Now()
		c.must(pipeline(conn, "live", 0, batch, 1))
		ms = append(ms, time.Since(began).Seconds()*1000)
	}
	c.must(other.Wait())
	slices.Sort(ms)
	return ms[len(ms)*99/100]
}
