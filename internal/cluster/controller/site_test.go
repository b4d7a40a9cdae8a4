package controller

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A site is a controller on a file system of its own, started and stopped as a node does it.
type site struct {
	t   testing.TB
	fs  *vfs.Mem
	log *storage.Log
	*Controller
	// previous is the broker epoch that a clean stop leaves behind; -1 after a kill.
	previous int64
	epoch    int64
	options  Options
	applied  []*metadata.Delta
	metalog  *metalog.Log
	process  kmeta.UUID // the incarnation id of broker 1
}

var brokerDir = kmeta.UUID{7, 7}

func newSite(t testing.TB) *site {
	s := &site{t: t, fs: vfs.NewMem(), previous: -1}
	if err := errors.Join(s.fs.MkdirAll(testDir, 0o755), s.fs.SyncDir("data"), s.fs.SyncDir(".")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if s.Controller != nil {
			s.kill()
		}
	})
	return s
}

func (s *site) open() {
	s.t.Helper()
	log, err := storage.OpenLog(storage.LogOptions{
		FS: s.fs, Dir: testDir, Partition: storage.TopicPartition{Topic: metadataTopic}, TopicID: kmeta.UUID{15: 1},
		Config: storage.DefaultConfig(), Metadata: true,
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.log = log
	if err := s.openOn(s.fs, log); err != nil {
		log.Abandon()
		s.t.Fatal(err)
	}
}

// openOn starts a sole voter and its controller, and waits until that is active.
func (s *site) openOn(fs vfs.FS, log *storage.Log) (err error) {
	o := s.options
	o.NodeID, o.Logger = 1, slog.New(slog.DiscardHandler)
	s.metalog, err = metalog.Open(metalog.Options{
		FS: fs, Log: log, Logger: o.Logger, SnapshotBytes: math.MaxInt64, Retention: -1,
		RetentionBytes: config.Layers{Static: o.Static}.Of("metadata.max.retention.bytes").Int64(),
		Replayed:       func(d *metadata.Delta, _ time.Time) { s.applied = append(s.applied, d) },
	})
	if err != nil {
		return err
	}
	qo := quorum.Options{Dialer: &peer.Dialer{}, NodeID: 1, FS: fs, Log: s.metalog, Logger: o.Logger, Controller: true}
	for _, v := range s.metalog.Voters().Members {
		qo.DirectoryID = v.VoterDirectoryID
	}
	if o.Quorum, err = quorum.Open(s.t.Context(), qo); err == nil {
		err = o.Quorum.Start()
	}
	if err != nil {
		s.metalog.Close()
		return err
	}
	s.process = kmeta.RandomUUID()
	o.Liveness = liveness.NewMonitor(liveness.MonitorOptions{Image: s.metalog.Image, Local: s.process, Probe: func(context.Context, int32) error { return io.EOF }})
	s.Controller = Start(o)
	return s.write(s.t.Context(), func(draft) ([]kmeta.Record, error) { return nil, nil })
}

// start opens the controller, registers the node's broker and lets it lead.
func (s *site) start() {
	s.t.Helper()
	s.open()
	r := &kmsg.ControllerRegistrationRequest{ControllerID: 1, IncarnationID: s.process}
	for _, f := range metadata.SupportedFeatures() {
		r.Features = append(r.Features, kmsg.ControllerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	if code := s.RegisterController(s.t.Context(), r).ErrorCode; code != 0 {
		s.t.Fatalf("ControllerRegistration: error %d", code)
	}
	own := registration(1, s.previous)
	own.IncarnationID, own.LogDirs = s.process, [][16]byte{brokerDir}
	s.epoch = s.register(own)
	if err := s.unfence(1); err != nil {
		s.t.Fatal(err)
	}
}

// registration is that of a new process of a broker, on the directory that it always has.
func registration(id int32, previousEpoch int64) *kmsg.BrokerRegistrationRequest {
	r := &kmsg.BrokerRegistrationRequest{Version: 4, BrokerID: id, IncarnationID: kmeta.RandomUUID(), LogDirs: [][16]byte{{byte(id)}}, PreviousBrokerEpoch: previousEpoch}
	for _, f := range metadata.SupportedFeatures() {
		r.Features = append(r.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	return r
}

func (s *site) register(r *kmsg.BrokerRegistrationRequest) int64 {
	s.t.Helper()
	resp := s.RegisterBroker(s.t.Context(), r)
	if resp.ErrorCode != 0 {
		s.t.Fatalf("registering broker %d: %v", r.BrokerID, kerr.ErrorForCode(resp.ErrorCode))
	}
	return resp.BrokerEpoch
}

// beat sends a heartbeat of a broker that has all metadata, present and future.
func (s *site) beat(id int32, fence, shutdown bool) error {
	r := &kmsg.BrokerHeartbeatRequest{BrokerID: id, BrokerEpoch: s.Image().Broker(id).Epoch, CurrentMetadataOffset: math.MaxInt64, WantFence: fence, WantShutdown: shutdown}
	return kerr.ErrorForCode(s.Heartbeat(context.Background(), r).ErrorCode)
}

func (s *site) unfence(id int32) error  { return s.beat(id, false, false) }
func (s *site) shutDown(id int32) error { return s.beat(id, false, true) }

// restartBroker registers a new process after a clean stop, and unfences it.
func (s *site) restartBroker(id int32) error {
	r := registration(id, s.Image().Broker(id).Epoch)
	r.LogDirs[0] = s.Image().Broker(id).Directories[0]
	s.register(r)
	return s.unfence(id)
}

func (s *site) producerIDs(brokerEpoch int64) (int64, int32, error) {
	resp := s.AllocateProducerIDs(s.t.Context(), &kmsg.AllocateProducerIDsRequest{BrokerID: 1, BrokerEpoch: brokerEpoch})
	return resp.ProducerIDStart, resp.ProducerIDLen, kerr.ErrorForCode(resp.ErrorCode)
}

func (s *site) Failed() error               { return s.metalog.State().Load().Err }
func (s *site) LeaderEpoch() metadata.Epoch { return s.quorum.Status().Load().Epoch }

func (s *site) snapshots() (names []string, err error) {
	entries, err := s.fs.ReadDir(testDir)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".checkpoint") {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func (s *site) Close() {
	s.Controller.Close()
	s.quorum.Close()
	s.metalog.Close()
}

func (s *site) stop() {
	s.t.Helper()
	if err := s.shutDown(1); err != nil {
		s.t.Error(err)
	}
	s.Close()
	if err := s.log.Close(); err != nil {
		s.t.Error(err)
	}
	s.previous, s.Controller = s.epoch, nil
}

func (s *site) kill() {
	s.Close()
	s.log.Abandon()
	s.previous, s.Controller = -1, nil
}

// written returns the batches of the log from an offset on, each as the JSON of its records.
func (s *site) written(from metadata.Offset) (batches [][]string) {
	s.t.Helper()
	for from < s.log.EndOffset() {
		data, err := s.log.Read(from, storage.ReadOptions{MaxBytes: 1 << 20, Limit: s.log.EndOffset(), MinOneBatch: true})
		if err != nil {
			s.t.Fatal(err)
		}
		var buf bytes.Buffer
		for _, r := range data.Regions {
			if _, err := r.WriteTo(&buf); err != nil {
				s.t.Fatal(err)
			}
		}
		data.Release()
		for rest := buf.Bytes(); len(rest) > 0; {
			b, err := record.FirstBatch(rest)
			if err != nil {
				break
			}
			rest = rest[len(b):]
			if b.LastOffset() < from {
				continue
			}
			batches = append(batches, describe(s.t, b))
			from = b.LastOffset() + 1
		}
	}
	return batches
}

// describe shows a batch's records as kafka-dump-log does.
func describe(t testing.TB, b record.Batch) (out []string) {
	t.Helper()
	var r record.Reader
	if err := r.Reset(b, 1<<20); err != nil {
		t.Fatal(err)
	}
	for r.Next() {
		if b.IsControl() {
			typ, err := record.ParseControlKey(r.Record().Key)
			if err != nil {
				t.Fatal(err)
			}
			c, v, err := kmeta.ReadControl(int16(typ), r.Record().Value)
			if err != nil {
				t.Fatal(err)
			}
			out = append(out, c.TypeName()+" "+string(kmeta.AppendControlJSON(nil, c, v)))
			continue
		}
		rec, v, err := kmeta.ReadValue(r.Record().Value)
		if err != nil {
			t.Fatal(err)
		}
		_, body, _ := strings.Cut(string(kmeta.AppendJSON(nil, rec, v)), `"data":`)
		out = append(out, fmt.Sprintf("%s v%d %s", rec.TypeName(), v, strings.TrimSuffix(body, "}")))
	}
	return out
}

func (s *site) create(name string, partitions int32) *metadata.Topic {
	s.t.Helper()
	r := kmsg.NewPtrCreateTopicsRequest()
	r.Version = 7
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, partitions, 1
	r.Topics = append(r.Topics, t)
	if a := s.CreateTopics(s.t.Context(), r).Topics[0]; a.ErrorCode != 0 {
		s.t.Fatalf("create %s: %d %v", name, a.ErrorCode, a.ErrorMessage)
	}
	return s.Image().Topic(name)
}
