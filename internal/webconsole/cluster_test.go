package webconsole_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func nameDeadLetterTopic(t *testing.T, client *kgo.Client, group, topic string) {
	alter := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "errors.deadletterqueue.topic.name", Value: &topic}},
	}}}
	must.Get(alter.RequestWith(t.Context(), client))
}

// Each broker leads a partition, so one console needs the others.
func TestRedriveAndClientsCoverTheCluster(t *testing.T) {
	guardtest.Expect(t, guardtest.Kill...)
	cluster := quiretest.StartCluster(t, 3, quiretest.With("console.listener", "127.0.0.1:0"),
		quiretest.With("schema.registry.listener", ""), quiretest.With("offsets.topic.num.partitions", "1"))
	cluster.CreateTopic("jobs", 3)
	cluster.CreateTopic("dlq.jobs", 3)
	c, producer := console{t: t, url: cluster.ConsoleURL()}, kafka(t, cluster.Addr(1), kgo.ClientID("scheduler"))
	for p := range int32(3) {
		job := &kgo.Record{Topic: "jobs", Partition: p, Value: []byte("v"), Headers: []kgo.RecordHeader{{Key: "trace"}}}
		letter := &kgo.Record{Topic: "dlq.jobs", Partition: p}
		for name, value := range map[string]any{"group": "w", "topic": "jobs", "partition": p, "offset": 0} {
			letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "__dlq.errors." + name, Value: fmt.Append(nil, value)})
		}
		must.Succeed(t, producer.ProduceSync(t.Context(), job, letter).FirstErr())
	}
	commit(t, producer, "audit", "jobs", 1)
	c.want("GET /groups/w/redrive", 404, "no dead-letter topic")
	nameDeadLetterTopic(t, producer, "w", "dlq.jobs")
	c.await("GET /groups/w/redrive", 200, `"ends":{"0":1,"1":1,"2":1},"otherGroups":["audit"]`)
	const send = `POST /groups/w/redrive {"ends":{"0":1,"1":1,"2":1}}`
	c.want(send, 200, `"sent":3`)
	c.want(send, 200, `"sent":0`)
	for p := range 3 {
		c.await(fmt.Sprintf("GET /topics/jobs/partitions/%d/records/1", p), 200, `"headers":[{"key":"trace","value":null}]`)
	}

	c.want("GET /clients?topic=jobs", 200, `"brokers":[1,2,3]`)
	c.want("GET /clients?topic=jobs&group=audit", 200, `"total":1`)
	c.want("GET /clients?topic=jobs", 200, `"total":1`)
	c.want("GET /clients?sort=size", 400, "expected one of")
	c.want("GET /clients?topic=jobs&brief=true", 200, `"brokers":[1,2,3]`)
	alone := kmsg.CreateTopicsRequestTopic{Topic: "alone", NumPartitions: -1, ReplicationFactor: -1}
	alone.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}}
	create := &kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{alone}}
	must.Get(create.RequestWith(t.Context(), producer))
	cluster.Kill(3)
	c.want("GET /clients", 200, "broker 3")
	c.want("GET /clients?topic=alone&brief=true", 200, `"total":0,"produceRate":0,"consumeRate":0,"clients":[]}`) // nothing is missing
}
