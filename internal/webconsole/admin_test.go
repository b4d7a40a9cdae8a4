package webconsole_test

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/node/localcluster"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/inprocess"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// startCluster returns the console of the last node.
func startCluster(t *testing.T, nodes int) (*localcluster.Cluster, console) {
	cluster := inprocess.Cluster(t, nodes, io.Discard, func(int) map[string]string {
		return map[string]string{
			"console.listener": "127.0.0.1:0", "offsets.topic.num.partitions": "1", "offsets.topic.replication.factor": "2",
		}
	})
	return cluster, console{t: t, url: cluster.Node(nodes).ConsoleURL()}
}

func fill(t *testing.T, client *kgo.Client, topic string, partition int32, age time.Duration, keys ...string) {
	t.Helper()
	for _, key := range keys {
		r := &kgo.Record{Topic: topic, Partition: partition, Key: []byte(key), Value: []byte("v"), Timestamp: time.Now().Add(-age)}
		must.Succeed(t, client.ProduceSync(t.Context(), r).FirstErr())
	}
}

func TestConfigsTakeUnitsAndShowWhatTheyDelete(t *testing.T) {
	n, c := start(t)
	c.await(`POST /topics {"name":"t","partitions":2,"configs":{"retention.ms":"30d"}}`, 200, "")
	client := kafka(t, n.Addr())
	fill(t, client, "t", 0, 96*time.Hour, "a", "b", "c")
	fill(t, client, "t", 1, 96*time.Hour, "a")
	fill(t, client, "t", 1, 0, "b")
	for change, want := range map[string]string{
		`{"retention.ms":"3d"}`:                          `"offsets":4}`,
		`{"retention.ms":"3d","retention.exact":"true"}`: `"offsets":4}`,
		`{"retention.ms":"5d"}`:                          `"meaning":"5d","source":"DYNAMIC_TOPIC_CONFIG"}],"canDelete":true,"offsets":0`,
		`{"retention.ms":null}`:                          `"meaning":"7d","source":"DEFAULT_CONFIG"}],"canDelete":true`,
		`{"retention.ms":"unlimited"}`:                   `"canDelete":false`,
		`{"cleanup.policy":"compact"}`:                   `"canDelete":true`,
		`{"segment.bytes":"1GiB"}`:                       `"value":"1073741824"`,
	} {
		c.want("POST /topics/t/configs/preview "+change, 200, want)
	}
	c.want(`POST /topics/t/configs/preview {"retention.ms":"3 days"}`, 400, "write it like")
	c.want(`POST /topics/t/configs/preview {"segment.bytes":"10GiB"}`, 400, "segment.bytes")
	c.want(`POST /topics/t/configs/preview {"retention":"1"}`, 400, "no topic config")
	c.want("GET /topics/t", 200, `"offsets":5`)

	c.want(`PATCH /topics/t/configs {"retention.ms":"3d","retention.hold.groups":"g","retention.hold.max.bytes":"10GiB"}`, 200, "")
	c.await("GET /topics/t/configs", 200, `{"key":"retention.ms","value":"259200000","meaning":"3d"`)
	c.want(`POST /topics/t/configs/preview {"retention.hold.groups":null}`, 200, `"offsets":4}`)
	c.want("GET /topics/t/configs", 200, `{"key":"retention.exact","value":"false"`)
}

func TestInternalTopicsKeepTheirData(t *testing.T) {
	cluster, c := startCluster(t, 2)
	c.await(`POST /topics {"name":"t"}`, 200, "")
	commit(t, kafka(t, cluster.Addr(1)), "g", "t", 1)
	const topic = "/topics/__consumer_offsets"
	c.await("GET "+topic, 200, `"internal":true`)
	c.want("POST "+topic+`/delete-records {"partitions":[{"partition":0,"before":1}]}`, 400, "internal topic")
	c.want("POST "+topic+`/erasures {"key":"aw=="}`, 400, "internal topic")
	c.want("POST "+topic+`/erasures/count {"key":"aw=="}`, 400, "internal topic")
	c.want("PATCH "+topic+`/configs {"cleanup.policy":"delete"}`, 400, "would lose")
	c.want("POST /operations/replication?topic=__consumer_offsets&factor=1&force=true", 409, "keep their state")
	c.want("POST /operations/replication?topic=*&factor=1&force=true", 409, "keep their state")
	c.want("GET /cluster", 200, `"topics":2,"internalTopics":1`)
}

func TestDeleteRecordsAndEraseOnEveryBroker(t *testing.T) {
	cluster, c := startCluster(t, 3)
	c.await(`POST /topics {"name":"t","partitions":3,"replicationFactor":2,"configs":{"cleanup.policy":"compact"}}`, 200, "")
	client := kafka(t, cluster.Addr(1))
	for p := range int32(3) {
		fill(t, client, "t", p, 0, "old", "k", "other", "k")
	}
	const cut = `POST /topics/t/delete-records {"partitions":[{"partition":0,"before":1},{"partition":1,"before":1},{"partition":2,"before":2}]}`
	c.await(cut, 400, "confirmed for 0 of 3 partitions, but not for 0, 1, 2: the topic is being restored, or only compacted")
	c.want(`PATCH /topics/t/configs {"cleanup.policy":"compact,delete"}`, 200, "")
	c.await(cut, 200, "")
	c.want("GET /topics/t", 200, `"offsets":8`)
	c.want(`POST /topics/t/delete-records {"partitions":[{"partition":0,"before":1},{"partition":1,"before":9}]}`, 404, "for 1 of 2 partitions, but not for 1")
	c.want(`POST /topics/t/delete-records {"partitions":[{"partition":3,"before":1}]}`, 400, "below 3")

	c.want(`POST /topics/t/erasures/count {"key":""}`, 400, "give a key")
	c.want("POST /topics/t/erasures/report {}", 404, "no key was erased")
	c.await(`POST /topics/t/erasures/count {"key":"aw=="}`, 200, `{"records":5,"partitions":[0,1,2],`)
	c.want(`POST /topics/t/erasures {"key":"aw==","tombstones":[3]}`, 400, "from 0 to 2")
	c.want("GET /topics/t/erasures", 200, `"erasures":[]`)
	c.want(`POST /topics/t/erasures {"key":"aw==","tombstones":[0,2]}`, 200, `"id"`)
	c.await("POST /topics/t/erasures/report {}", 200, `"erased":true`)
	c.await(`POST /topics/t/erasures/count {"key":"aw=="}`, 200, `{"records":2,"partitions":[0,2],`)
	c.want("GET /topics/t/partitions/2/records/4", 200, `"key":"aw==","value":null`)
	c.want(`POST /topics/t/erasures/count {"key":"b3RoZXI="}`, 200, `"records":3`)

	for p := range int32(3) {
		fill(t, client, "t", p, 0, "\x00\x00\x00\x00\x00\x00\x00\x11")
	}
	if got := c.countText("MTc="); !strings.Contains(got, `"forms":[{"key":"AAAAAAAAABE=","partitions":[0,1,2]}]`) {
		t.Errorf("the count of a number is %s", got)
	}
}

func TestOperationsAreTheSameInEveryConsole(t *testing.T) {
	guardtest.Expect(t, guardtest.Reassignment...)
	cluster, c := startCluster(t, 4)
	other := console{t: t, url: cluster.Node(1).ConsoleURL()}
	c.await(`POST /topics {"name":"t","partitions":4,"replicationFactor":1,"configs":{"min.insync.replicas":"1"}}`, 200, "")
	c.await("GET /operations/replication?topic=t&factor=1", 200, `"state":"idle"`)
	c.want("GET /operations/replication?topic=t&factor=2&throttle=1MiB", 200, "at 1.0 MiB/s per broker")
	c.want("GET /operations/replication?topic=t&factor=2&throttle=fast", 400, "such as 100MiB")
	c.want("POST /operations/replication?topic=t&factor=5&force=true", 409, "nothing was changed")
	c.want("POST /operations/decommission?broker=9", 400, "there is no broker 9")
	c.want("POST /operations/decommission", 400, "expected rebalance")
	c.want("POST /operations/maintenance?broker=4", 409, "force=true") // it has the only replica of a partition
	c.want("GET /operations", 200, `"operations":[]`)

	c.want("POST /operations/replication?topic=t&factor=3", 200, "")
	other.await("GET /topics/t", 200, `"replicationFactor":3`)
	other.await("GET /operations", 200, `"operations":[]`)
	c.await("POST /operations/maintenance?broker=4", 200, "")
	c.await("GET /operations/maintenance?broker=4", 200, `"obstacles":[],"risks":[],"absence":[]`)
	c.want("GET /brokers/1/configs", 200, `{"key":"node.id","value":"1","source":"STATIC_BROKER_CONFIG"`)
	must.Succeed(t, cluster.Stop(t.Context(), 4))
	other.want("GET /operations", 200, `"name":"the maintenance of node 4"`)
	other.await("DELETE /operations/maintenance?broker=4", 409, "node 4 is down")
	other.await("GET /brokers/4/configs", 503, "broker 4 is down")
	other.want("DELETE /operations/maintenance?broker=4&force=true", 200, "")
	other.want("POST /operations/decommission?broker=4&force=true", 409, "static quorum")
	other.want("GET /brokers/9/configs", 404, "no broker")
}

func TestUsersACLsAndQuotas(t *testing.T) {
	_, c := start(t, secured)
	root := c.as("root", "pw")
	root.want(`POST /topics {"name":"orders"}`, 200, "")
	root.want(`POST /users {"name":"User:eve","password":"one"}`, 400, "is a principal")
	root.want(`POST /users {"name":"eve","password":""}`, 400, "a password")
	root.want(`PATCH /users {"name":"eve","password":"one"}`, 404, "does not exist")
	root.want(`POST /users {"name":"eve","password":"one"}`, 200, "")
	root.await("GET /users", 200, `{"name":"eve","mechanisms":["SCRAM-SHA-256","SCRAM-SHA-512"]}`)
	root.want(`POST /users {"name":"eve","password":"two"}`, 409, "exists already")
	root.want(`PATCH /users {"name":"eve","password":"two"}`, 200, "")
	eve := c.as("eve", "two")
	eve.await("GET /topics", 200, `"total":0`)

	const why = "GET /acls/decision?principal=eve&operation=Read&resource=topic:orders"
	root.want(why, 200, `"allowed":false`)
	for body, want := range map[string]string{
		`"consumer":true`: "at least one resource", `"consumer":true,"resources":[{"type":"topic","name":"o*"}]`: "as a prefix",
		`"consumer":true,"deny":true,"resources":[{"type":"topic","name":"o"}]`: "name the operations", `"producer":true,"resources":[{"type":"group","name":"g"}]`: "no operation on a group",
		`"operations":["Write"],"resources":[{"type":"group","name":"g"}]`: "it has Read", `"consumer":true,"host":"example.com"`: "not an IP address",
	} {
		root.want(`POST /acls {"principal":"eve",`+body+"}", 400, want)
	}
	root.want(`POST /acls {"principal":"eve","host":"10.0.0.0/8","consumer":true,"resources":[{"type":"topic","name":"t"}]}`, 400, "raise the level")
	root.want(`POST /acls {"principal":"eve","consumer":true,"prefix":true,"resources":[{"type":"topic","name":"ord"},{"type":"group","name":"g"}]}`, 200, "")
	root.await("GET /acls?search=eve", 200, `"total":3`)
	root.want(why, 200, `"allowed":true`)
	eve.want("GET /topics/orders", 200, `"allowed":["Read","Describe"]`)
	const remove = "DELETE /acls?principal=User:eve&type=topic&name=ord&pattern=prefixed&host=*&operation="
	root.want(remove+"Any", 400, "such as Read")
	root.want(remove+"Write", 404, "no such ACL")
	root.want(remove+"Read", 200, "")
	root.await("GET /acls", 200, `"total":2`)

	root.want(`PATCH /quotas {"entity":{"user":"eve","client-id":null},"values":{"producer_byte_rate":"10MiB"}}`, 200, "")
	root.await("GET /quotas", 200, `[{"entity":{"client-id":null,"user":"eve"},"values":{"producer_byte_rate":10485760}}]`)
	root.want(`PATCH /quotas {"entity":{"user":"eve"},"values":{"request_percentage":"NaN"}}`, 400, "not a number")
	root.want(`PATCH /quotas {"entity":{"ip":"localhost"},"values":{"connection_creation_rate":"1"}}`, 400, "not an IP address")
	root.want(`PATCH /quotas {"entity":{"user":"eve","client-id":null},"values":{"producer_byte_rate":null}}`, 200, "")
	root.await("GET /quotas", 200, `"quotas":[]`)

	root.want(`POST /acls {"principal":"eve","operations":["Describe","DescribeConfigs"],"resources":[{"type":"cluster"}]}`, 200, "")
	eve.await("GET /permissions", 200, `"cluster":["Describe","DescribeConfigs"]`)
	for route, request := range documentedRequests(t, "orders") {
		if !strings.HasPrefix(route, "GET") && !strings.HasSuffix(route, "/partitioner") {
			eve.want(request, 403, "")
		}
	}
	eve.want("GET /operations/rebalance", 200, `"idle"`)
	root.want("DELETE /users?name=eve", 200, "")
	eve.await("GET /topics", 401, "wrong user")
}

func TestPermissionsTellThatAFirstACLShutsOthersOut(t *testing.T) {
	_, c := start(t, secured, quiretest.With("allow.everyone.if.no.acl.found", "true"))
	c.as("root", "pw").want("GET /permissions", 200, `"openWithoutAcls":true`)
}

func TestListsAreSorted(t *testing.T) {
	n, c := start(t)
	c.want(`POST /topics {"name":"a","configs":{"retention.ms":"unlimited"}}`, 200, "")
	c.want(`POST /topics {"name":"b","partitions":2}`, 200, "")
	client := kafka(t, n.Addr())
	fill(t, client, "b", 0, 0, "k")
	commit(t, client, "a", "a", 1)
	commit(t, client, "b", "b", 1)
	for query, first := range map[string]string{"sort=partitions": "b", "sort=retentionMs": "a", "sort=retentionMs&reverse=true": "b", "reverse=true": "b"} {
		c.want("GET /topics?internal=false&limit=1&"+query, 200, `"name":"`+first)
	}
	for query, first := range map[string]string{"": "a", "sort=lagRecords": "b", "sort=lagRecords&reverse=true": "a"} {
		c.want("GET /groups?limit=1&"+query, 200, `"id":"`+first)
	}
}
