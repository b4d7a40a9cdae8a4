package controller

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
)

// withBrokers starts a controller with n unfenced brokers in three racks.
func withBrokers(t testing.TB, n int32) *site {
	s := newSite(t)
	s.options.Static = map[string]string{"broker.session.timeout.ms": "3600000", "min.insync.replicas": "2"}
	s.open()
	for id := int32(1); id <= n; id++ {
		r := registration(id, -1)
		r.Rack = new(fmt.Sprint(id % 3))
		s.register(r)
		if err := s.unfence(id); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func (s *site) createReplicated(name string, partitions int32) *metadata.Topic {
	s.t.Helper()
	r := &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: partitions, ReplicationFactor: 3}}}
	if code := s.CreateTopics(s.t.Context(), r).Topics[0].ErrorCode; code != 0 {
		s.t.Fatal(kerr.ErrorForCode(code))
	}
	return s.Image().Topic(name)
}

func TestPlacementSpreadsOverRacksAndBrokers(t *testing.T) {
	s := withBrokers(t, 6)
	leads, holds := map[int32]int{}, map[int32]int{}
	for _, p := range s.createReplicated("t", 60).Partitions {
		racks := map[int32]bool{}
		leads[p.Leader]++
		for _, id := range p.Replicas {
			holds[id]++
			racks[id%3] = true
		}
		if len(racks) != 3 {
			t.Errorf("the replicas %v share a rack", p.Replicas)
		}
	}
	for id := int32(1); id <= 6; id++ {
		if leads[id] != 10 || holds[id] != 30 {
			t.Errorf("broker %d leads %d and holds %d, want 10 and 30", id, leads[id], holds[id])
		}
	}
	if err := s.beat(1, true, false); err != nil {
		t.Fatal(err)
	}
	for _, p := range s.createReplicated("u", 20).Partitions {
		if slices.Contains(p.Replicas, 1) {
			t.Errorf("the replicas %v have a fenced broker, though its rack has another", p.Replicas)
		}
	}
}

func TestAlterPartitionCodes(t *testing.T) {
	s := withBrokers(t, 4)
	topic := s.createReplicated("t", 1)
	fenced, leader, other := topic.Partitions[0].Replicas[0], topic.Partitions[0].Replicas[1], topic.Partitions[0].Replicas[2]
	if err := s.beat(fenced, true, false); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		from, leaderEpoch, partitionEpoch int32
		isr                               []int32
		brokerEpoch                       int64
		want                              error
	}{
		{leader, 0, 1, []int32{leader}, -1, kerr.FencedLeaderEpoch},
		{leader, 2, 1, []int32{leader}, -1, kerr.NotController},
		{leader, 1, 0, []int32{leader}, -1, kerr.InvalidUpdateVersion},
		{other, 1, 1, []int32{leader}, -1, kerr.InvalidRequest},
		{leader, 1, 1, []int32{other}, -1, kerr.InvalidRequest},
		{leader, 1, 1, []int32{leader, leader}, -1, kerr.InvalidRequest},
		{leader, 1, 1, []int32{leader, 9}, -1, kerr.InvalidRequest},
		{leader, 1, 1, []int32{leader, other, fenced}, -1, kerr.IneligibleReplica},
		{leader, 1, 1, []int32{leader, other}, 1, kerr.IneligibleReplica},
		{leader, 1, 1, []int32{leader, other}, -1, nil},
		{leader, 1, 2, []int32{leader}, -1, nil},
	} {
		p := kmsg.AlterPartitionRequestTopicPartition{LeaderEpoch: c.leaderEpoch, PartitionEpoch: c.partitionEpoch}
		for _, id := range c.isr {
			p.NewEpochISR = append(p.NewEpochISR, kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{BrokerID: id, BrokerEpoch: c.brokerEpoch})
		}
		resp := s.AlterPartition(t.Context(), &kmsg.AlterPartitionRequest{Version: 3, BrokerID: c.from, BrokerEpoch: s.Image().Broker(c.from).Epoch,
			Topics: []kmsg.AlterPartitionRequestTopic{{TopicID: topic.ID, Partitions: []kmsg.AlterPartitionRequestTopicPartition{p}}}})
		if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
	if p := s.Image().Topic("t").Partitions[0]; p.LeaderEpoch != 1 || !slices.Equal(p.ELR, []int32{other}) {
		t.Errorf("after the shrink: %+v", p)
	}
}

func TestRegistrationCodes(t *testing.T) {
	s := withBrokers(t, 1)
	for want, edit := range map[*kerr.Error]func(*kmsg.BrokerRegistrationRequest){
		kerr.InconsistentClusterID:       func(r *kmsg.BrokerRegistrationRequest) { r.ClusterID = "other" },
		kerr.DuplicateBrokerRegistration: func(r *kmsg.BrokerRegistrationRequest) { r.BrokerID = 1 },
		kerr.InvalidRegistration:         func(r *kmsg.BrokerRegistrationRequest) { r.LogDirs = registration(1, -1).LogDirs },
		kerr.UnsupportedVersion: func(r *kmsg.BrokerRegistrationRequest) {
			r.Features[0].MaxSupportedVersion = s.Image().MetadataVersion() - 1
		},
	} {
		r := registration(2, -1)
		edit(r)
		if code := s.RegisterBroker(t.Context(), r).ErrorCode; code != want.Code {
			t.Errorf("%v, want %v", kerr.ErrorForCode(code), want)
		}
	}
}

// Every API can be refused as a whole, on a node that has no controller.
func TestRefuse(t *testing.T) {
	for _, a := range APIs {
		if resp := Refuse(a.Key.Request(), context.DeadlineExceeded); resp.Key() != a.Key.Int16() {
			t.Errorf("%s: the response is a %T", a.Key.Name(), resp)
		}
	}
}

// BenchmarkHundredBrokers is the active controller's own work with 200,000 partitions of three replicas, without disk and network.
func BenchmarkHundredBrokers(b *testing.B) {
	s := withBrokers(b, 100)
	for i := range 2000 {
		s.createReplicated(fmt.Sprint("t", i), 100)
	}
	s.applied = nil
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	img := s.Image()
	run := func(name string, op func() error) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if err := op(); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(memory.HeapAlloc>>20), "heap-MiB")
		})
	}
	run("heartbeat", func() error { return s.unfence(1) })
	run("fence", func() error {
		_, err := (&draft{img, img.Offset() + 1}).add(s.fence(img, img.Broker(1)), 1)
		return err
	})
	run("snapshot", func() error {
		_, err := (&metadata.Snapshot{Records: img.Records()}).AppendTo(nil, 0)
		return err
	})
}
