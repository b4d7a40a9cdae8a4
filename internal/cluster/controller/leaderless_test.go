package controller

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/private"
)

// withPartition starts three brokers that describe their logs, and creates a partition that the first replica leads.
func withPartition(t *testing.T, elrVersion int16, replicas ...int32) *site {
	s := withBrokers(t, 0)
	for id := int32(1); id <= 3; id++ {
		s.startUncleanly(id)
	}
	p := &kmeta.PartitionRecord{TopicID: kmeta.RandomUUID(), Replicas: replicas, ISR: replicas, Leader: replicas[0]}
	for _, id := range replicas {
		p.Directories = append(p.Directories, kmeta.UUID{byte(id)})
	}
	s.commit(func(*metadata.Image) []kmeta.Record {
		return []kmeta.Record{&kmeta.TopicRecord{Name: "t", TopicID: p.TopicID}, p}
	})
	s.setELRVersion(elrVersion)
	return s
}

func (s *site) partition() *metadata.Partition { return s.Image().Topic("t").Partitions[0] }

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) commit(records func(*metadata.Image) []kmeta.Record) {
	s.t.Helper()
	s.must(s.write(s.t.Context(), func(d draft) ([]kmeta.Record, error) { return records(d.img), nil }))
}

func (s *site) setELRVersion(level int16) {
	s.commit(func(img *metadata.Image) []kmeta.Record { return s.featureRecords(img, metadata.ELRVersion, level) })
}

// startUncleanly registers a new process of a broker that describes its logs, and unfences it.
func (s *site) startUncleanly(id int32) {
	s.t.Helper()
	r, f := registration(id, -1), metadata.RangeOf(private.RulesFeature)
	r.Features = append(r.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MaxSupportedVersion: f.Max})
	s.register(r)
	s.must(s.unfence(id))
}

// reassignTo cancels the reassignment if there are no replicas.
func (s *site) reassignTo(replicas ...int32) error {
	r := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	r.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}},
	}}
	return kerr.ErrorForCode(s.AlterPartitionReassignments(s.t.Context(), r).Topics[0].Partitions[0].ErrorCode)
}

// Without an ELR, the ISR of a partition without a leader names a replica that may have less than the others.
func TestReassignmentKeepsReplicasThatMayHaveMore(t *testing.T) {
	for _, elrVersion := range []int16{0, 1} {
		s := withPartition(t, elrVersion, 1, 2)
		s.must(s.shutDown(2))
		s.must(s.shutDown(1))
		s.must(s.reassignTo(1))
		if p := s.partition(); !slices.Contains(p.Replicas, 2) {
			t.Errorf("ELR version %d, while the last leader is down: %+v", elrVersion, p)
		}
		s.startUncleanly(1)
		s.must(s.reassignTo(1))
		if p := s.partition(); !slices.Contains(p.Replicas, 2) || p.Leader >= 0 {
			t.Errorf("ELR version %d, after its unclean restart: %+v", elrVersion, p)
		}
	}
}

func TestReassignmentCompletesWhenTheLastLeaderReturnsIntact(t *testing.T) {
	s := withPartition(t, 0, 1, 2)
	s.must(s.shutDown(2))
	s.must(s.shutDown(1))
	s.must(s.reassignTo(1))
	s.must(s.restartBroker(1))
	if p := s.partition(); !slices.Equal(p.Replicas, []int32{1}) || p.Leader != 1 {
		t.Errorf("%+v", p)
	}
}

func TestCancellationKeepsReplicasThatMayHaveMore(t *testing.T) {
	for _, elrVersion := range []int16{0, 1} {
		s := withPartition(t, elrVersion, 1)
		s.must(s.reassignTo(2, 3))
		s.must(s.shutDown(1))
		s.startUncleanly(1)
		if s.election(s.Image()).change(s.Image().Topic("t"), 0).tryRevert() {
			t.Errorf("ELR version %d: the balancer would revert %+v", elrVersion, s.partition())
		}
		if err := s.reassignTo(); err != kerr.InvalidReplicaAssignment {
			t.Errorf("ELR version %d: the cancellation gives %v and %+v", elrVersion, err, s.partition())
		}
	}
}

// These changes erase the record of the last leader.
func TestOnlyReplicaLeadsWhenItReturns(t *testing.T) {
	for name, change := range map[string]func(*site){
		"min.insync.replicas": func(s *site) {
			s.commit(func(img *metadata.Image) []kmeta.Record {
				set := []kmeta.Record{&kmeta.ConfigRecord{ResourceType: metadata.BrokerResource, Name: minISR, Value: new("1")}}
				return append(set, clearELR(img, set)...)
			})
		},
		"ELR off and on": func(s *site) {
			s.setELRVersion(0)
			s.setELRVersion(1)
		},
	} {
		s := withPartition(t, 1, 1)
		s.must(s.shutDown(1))
		change(s)
		s.startUncleanly(1)
		if p := s.partition(); p.Leader != 1 {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

// Other controllers leave a replica that lost records in the ISR or ELR, and record the loss only by its directory.
func TestLossUnderAnotherControllerIsCompared(t *testing.T) {
	replacedDisk := kmeta.UUID{9}
	for _, elrVersion := range []int16{0, 1} {
		for _, directory := range []kmeta.UUID{kmeta.LostDirectory, replacedDisk} {
			s := withPartition(t, elrVersion, 1, 2)
			topic := s.Image().Topic("t").ID
			r := kmeta.NewPartitionChangeRecord()
			r.TopicID, r.Leader, r.ISR, r.Directories = topic, -1, []int32{1}, []kmeta.UUID{directory, {2}}
			if elrVersion == 1 {
				r.ISR, r.EligibleLeaderReplicas, r.LastKnownELR = []int32{}, []int32{1}, []int32{1}
			}
			s.commit(func(*metadata.Image) []kmeta.Record { return []kmeta.Record{r} })
			s.reportLog(1, &logelection.Log{Lost: true})
			s.reportLog(2, new(logelection.Describe(0, 5, 5, []logelection.EpochStart{{}})))
			if p := s.partition(); p.Leader != 2 {
				t.Errorf("ELR version %d: %+v", elrVersion, p)
			}
		}
	}
}

func (s *site) reportLog(id int32, log *logelection.Log) {
	s.t.Helper()
	a := logelection.Answer{
		TopicID: s.Image().Topic("t").ID, LeaderEpoch: s.partition().LeaderEpoch, Directory: kmeta.UUID{byte(id)}, Log: log,
	}
	s.must(s.compareLogs(s.t.Context(), &logelection.Report{
		Broker: id, BrokerEpoch: s.Image().Broker(id).Epoch, Answers: []logelection.Answer{a},
	}))
}

// A broker of Kafka does not describe its log, so Kafka's rule applies.
func TestLastLeaderWinsAfterACrashBesideAKafkaBroker(t *testing.T) {
	for _, besideKafka := range []bool{false, true} {
		s := withPartition(t, 1, 1, 2)
		s.must(s.shutDown(2))
		s.must(s.shutDown(1))
		if besideKafka {
			s.register(registration(2, -1))
		}
		s.startUncleanly(1)
		if p := s.partition(); (p.Leader == 1) != besideKafka {
			t.Errorf("beside Kafka %t: %+v", besideKafka, p)
		}
	}
}
