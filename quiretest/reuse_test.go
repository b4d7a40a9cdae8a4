package quiretest_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestARunningConsumerReadsOnAfterDeleteData(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		withRig(t, nodes, func(t *testing.T, r *rig) {
			var b billing
			b.join(r)
			id := func() kadm.TopicID { return must.Get(kadm.NewClient(r.client("")).ListTopics(t.Context()))["a"].ID }
			first := id()
			for round := 1; round <= 3; round++ {
				r.sendToAll(nil)
				if got, want := b.settled(), fmt.Sprintf("%d read, 0 revoked, 0 lost", 4*round); got != want {
					t.Fatalf("%s, want %s", got, want)
				}
				r.DeleteData()
				if r.stored() != "" || id() != first {
					t.Fatalf("the records are %q, and topic %v has become %v", r.stored(), first, id())
				}
			}
		})
	}
}

func TestDeleteDataRestoresTheTopicsOfTheStart(t *testing.T) {
	withRig(t, 3, func(t *testing.T, r *rig) {
		c := r.client("")
		admin := kadm.NewClient(c)
		check(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "prices", Key: []byte("tea")}).FirstErr())
		must.Get(admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{
			{Name: "retention.ms", Value: new("1234567")}, {Name: "segment.ms", Value: new("7654321")}}, "prices"))
		must.Get(admin.CreatePartitions(t.Context(), 1, "a"))
		must.Get(admin.DeleteTopics(t.Context(), "b"))
		time.Sleep(time.Second) // of the fake clock
		r.DeleteData()

		admin = kadm.NewClient(r.client(""))
		topics := must.Get(admin.ListTopics(t.Context()))
		if len(topics["a"].Partitions) != 2 || len(topics["b"].Partitions) != 2 || len(r.Records("prices", 0)) > 0 {
			t.Errorf("the topics are %v, and prices has %v", topics, r.Records("prices", 0))
		}
		var own []string
		for _, config := range must.Get(admin.DescribeTopicConfigs(t.Context(), "prices"))[0].Configs {
			if config.Source == kmsg.ConfigSourceDynamicTopicConfig {
				own = append(own, config.Key+"="+config.MaybeValue())
			}
		}
		if slices.Sort(own); !slices.Equal(own, []string{"cleanup.policy=compact", "retention.ms=9999999"}) {
			t.Errorf("the configs are %v", own)
		}
	}, quiretest.WithTopic("prices", 1, "cleanup.policy=compact", "retention.ms=9999999"))
}

func TestDeleteDataAbortsAnOpenTransaction(t *testing.T) {
	withRig(t, 3, func(t *testing.T, r *rig) {
		c := r.client("", kgo.TransactionalID("x"), kgo.TransactionTimeout(10*time.Minute))
		check(t, c.BeginTransaction())
		check(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "a"}).FirstErr())
		fails(t, "an open transaction holds back a-0", func(t testing.TB) { r.Share(t).Records("a", 1) })
		r.DeleteData()
		if r.sendToAll(nil); r.stored() != "a0 a1 b0 b1" {
			t.Errorf("the records are %q", r.stored())
		}
	})
}

func TestAMetadataErrorWaitsForARequestWithATopic(t *testing.T) {
	withRig(t, 1, func(t *testing.T, r *rig) {
		fault := r.Inject(quiretest.Fault{API: kmsg.Metadata, Err: kerr.LeaderNotAvailable, Times: 1})
		broker := r.client("").SeedBrokers()[0]
		must.Get((&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(t.Context(), broker))
		early := fault.Hits()
		resp := must.Get((&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("a")}}}).RequestWith(t.Context(), broker))
		if early != 0 || resp.Topics[0].ErrorCode != kerr.LeaderNotAvailable.Code {
			t.Errorf("%d hits without a topic, and then %+v", early, resp.Topics)
		}
	})
}

func TestAddPartitionsToTxnFailsAsAWhole(t *testing.T) {
	withRig(t, 1, func(t *testing.T, r *rig) {
		c := r.client("", kgo.TransactionalID("x"))
		id, epoch, err := c.ProducerID(t.Context())
		check(t, err)
		r.Inject(quiretest.Fault{API: kmsg.AddPartitionsToTxn, Topic: "a", Err: kerr.TopicAuthorizationFailed})
		resp := must.Get((&kmsg.AddPartitionsToTxnRequest{
			TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "a", Partitions: []int32{0}}, {Topic: "b", Partitions: []int32{0}}},
		}).RequestWith(t.Context(), c))
		codes := map[string]int16{}
		for _, topic := range resp.Topics {
			codes[topic.Topic] = topic.Partitions[0].ErrorCode
		}
		added := must.Get(kadm.NewClient(c).DescribeTransactions(t.Context(), "x"))["x"].Topics
		if codes["a"] != kerr.TopicAuthorizationFailed.Code || codes["b"] != kerr.OperationNotAttempted.Code || len(added) > 0 {
			t.Errorf("the errors are %v, and the transaction has %v", codes, added)
		}
	})
}
