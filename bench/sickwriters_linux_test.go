package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/rig"
)

// writeInterval is the time between two records of a partition, and so the gap without a fault.
const writeInterval = 200 * time.Millisecond

// writerNames are the clients. Each uses the topic of its name, with the timeouts of docs/how-to/cluster.md.
var writerNames = []string{"Java", "librdkafka", "franz-go", "Commits", "Transactions"}

func (c *sickCluster) startWriters(partitions int) {
	stream := func(topic string) rig.Stream {
		return rig.Stream{Brokers: c.addresses(), Topic: topic, Partitions: partitions, Interval: writeInterval}
	}
	c.writers = map[string]*rig.History{
		"Java": c.StartClient(rig.JavaWriter, stream("Java"), "request.timeout.ms=5000", "socket.connection.setup.timeout.ms=2000"),
		"librdkafka": c.StartClient(rig.LibrdkafkaWriter, stream("librdkafka"),
			"enable.idempotence=true", "socket.timeout.ms=5000", "socket.connection.setup.timeout.ms=2000", "request.timeout.ms=4000"),
		"franz-go": c.StartFranzWriter(stream("franz-go"), franzOptions()...),
	}
}

func (c *sickCluster) addresses() (all []string) {
	for _, n := range c.nodes {
		all = append(all, n.addr)
	}
	return all
}

func franzOptions() []kgo.Opt {
	return []kgo.Opt{
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProduceRequestTimeout(4 * time.Second),
		kgo.RequestTimeoutOverhead(time.Second),
		kgo.DialTimeout(2 * time.Second),
		kgo.MetadataMinAge(250 * time.Millisecond),
	}
}

// startCoordinatorClients starts a group and a transactional producer for each partition of the coordinators' topics. Names that
// differ by one in their last letter belong to consecutive partitions.
func (c *sickCluster) startCoordinatorClients(partitions int) {
	c.writers["Commits"], c.writers["Transactions"] = rig.NewHistory(len(c.nodes)), rig.NewHistory(len(c.nodes))
	meta, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("Commits")}}}).RequestWith(c.Context(), c.nodes[0])
	c.must(err)
	for i := range int32(len(c.nodes)) {
		name := fmt.Sprint("c", i)
		member := c.NewFranzClient("group-"+name, c.addresses(), franzOptions()...)
		c.repeat(c.writers["Commits"], i, func() error { return commitOffset(c.Context(), member, name, meta.Topics[0]) })
		producer := c.NewFranzClient("producer-"+name, c.addresses(), append(franzOptions(), kgo.TransactionalID(name))...)
		c.repeat(c.writers["Transactions"], i, func() error { return transact(c.Context(), producer, i%int32(partitions)) })
		c.b.Cleanup(producer.Close) // before repeat waits: the end of the context does not fail a record that was sent
	}
}

func (c *sickCluster) repeat(history *rig.History, client int32, step func() error) {
	var running sync.WaitGroup
	c.b.Cleanup(running.Wait)
	running.Go(func() {
		for number := 0; rig.Sleep(c.Context(), writeInterval); number++ {
			if err := step(); err != nil {
				history.Fail(err.Error())
			} else {
				history.Succeed(rig.Record{Partition: client, Number: number})
			}
		}
	})
}

func commitOffset(ctx context.Context, client *kgo.Client, group string, topic kmsg.MetadataResponseTopic) error {
	resp, err := (&kmsg.OffsetCommitRequest{Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: *topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}},
	}}).RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func transact(ctx context.Context, client *kgo.Client, partition int32) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	err := client.ProduceSync(ctx, &kgo.Record{Topic: "Transactions", Partition: partition}).FirstErr()
	if err == nil {
		err = client.EndTransaction(ctx, kgo.TryCommit)
	}
	if err != nil {
		return errors.Join(err, client.EndTransaction(ctx, kgo.TryAbort))
	}
	return nil
}

// awaitWrites returns when each client has a new acknowledgement for each partition.
func (c *sickCluster) awaitWrites() {
	now := time.Now()
	for _, history := range c.writers {
		c.await(func(context.Context) bool {
			c.must(c.Context().Err())
			if c.b.Failed() {
				c.b.FailNow()
			}
			return history.SucceededSince(now)
		})
	}
}

// describeGap gives the longest gap of any partition during a fault, from its last write before the fault.
func describeGap(history *rig.History, began, ended time.Time) string {
	gap, toTheEnd := history.LongestGap(began.Add(-writeInterval), ended)
	text := fmt.Sprintf("%.1f s", gap.Seconds())
	if toTheEnd {
		text = fmt.Sprintf("Over %s, to the end", text)
	}
	if failures := history.Failures(); len(failures) > 0 {
		text += fmt.Sprintf(" (%d failed)", len(failures))
	}
	return text
}
