package routeacl

import (
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
)

// A Route is one thing that can be asked of a broker.
type Route struct {
	API   int16  // the key by which it reaches the broker
	Name  string // unique within the API
	Needs Permission
}

// Any names the row that applies to every request of an API.
const Any = "*"

// HTTPRecords stands for http.listener where a route has an API key.
const HTTPRecords int16 = -1

// Relay is for a request that names its own caller. ClusterAction alone must not let the sender act as a super user.
// With Alter it could grant itself everything anyway.
var Relay = on(acl.Cluster, acl.ClusterAction, acl.Alter)

const leavesOut = "Leaves out the topics and groups without Describe"

var (
	alterCluster = on(acl.Cluster, acl.Alter)
	// describeCluster opens routes that name any topic, because DescribeLogDirs does that with the same permission.
	describeCluster = on(acl.Cluster, acl.Describe)
	describeConfigs = on(acl.Cluster, acl.DescribeConfigs)
	alterUsers      = alterCluster.andByHandler("Describe on the cluster")
	operate         = on(acl.Cluster, acl.Alter, acl.AlterConfigs, acl.Describe)

	writeTopic    = on(acl.Topic, acl.Write).andByHandler("The registry's permission for a schema that it uses or registers")
	describeTopic = on(acl.Topic, acl.Describe)
	explainTopic  = on(acl.Topic, acl.Describe, acl.DescribeConfigs).orUnnamed(alterCluster)
	deleteRecords = on(acl.Topic, acl.Delete, acl.Describe)
	// readLog is also for what describes a log's files, which show as much as its records.
	readLog          = on(acl.Topic, acl.Read, acl.Describe)
	explainRetention = on(acl.Topic, acl.DescribeConfigs, acl.Read, acl.Describe)
	explainCleaner   = on(acl.Topic, acl.Read, acl.DescribeConfigs, acl.Describe)
	// runCleaner needs AlterConfigs, with which a client gets the same by lowering min.cleanable.dirty.ratio.
	runCleaner = on(acl.Topic, acl.AlterConfigs, acl.DescribeConfigs, acl.Read, acl.Describe)

	describeGroup = on(acl.Group, acl.Describe)
	explainGroup  = describeGroup.orUnnamed(Permission{}).andByHandler(leavesOut)
	redrive       = describeGroup.andByHandler("Read on the group GROUP.redrive and on the topics; to send, Write on the original topics")
	filtered      = byHandler(leavesOut)

	readSubject = byHandler("Describe on the subject's topic, or Read on the topic _schemas")
)

var table = []Route{
	{private.AdminKey, "/metrics", alterCluster},
	{private.AdminKey, "/livez", alterCluster},
	{private.AdminKey, "/readyz", alterCluster},
	{private.AdminKey, "/health", alterCluster},
	{private.AdminKey, "/applications", describeGroup.orUnnamed(describeCluster).andByHandler(leavesOut)},
	{private.AdminKey, "/clients", describeCluster.andByHandler(leavesOut)},
	{private.AdminKey, "/cluster", describeCluster.andByHandler("With status=true, leaves out what other routes would refuse")},
	{private.AdminKey, "/cluster/load", alterCluster},
	{private.AdminKey, "/cluster/flush", alterCluster},
	{private.AdminKey, "/cluster/power-cut", describeConfigs.andByHandler("Leaves out the topics without DescribeConfigs")},
	{private.AdminKey, "/controllers", describeCluster},
	{private.AdminKey, "/debug/metrics", alterCluster},
	{private.AdminKey, "/debug/node", alterCluster},
	{private.AdminKey, "/debug/pprof/goroutine", alterCluster},
	{private.AdminKey, "/debug/pprof/heap", alterCluster},
	{private.AdminKey, "/debug/pprof/profile", alterCluster},
	{private.AdminKey, "/elections", describeCluster},
	{private.AdminKey, "/events", explainTopic},
	{private.AdminKey, "/explain/acl", describeCluster},
	{private.AdminKey, "/explain/compaction", explainTopic},
	{private.AdminKey, "/explain/config", explainTopic},
	{private.AdminKey, "/explain/leader", explainTopic},
	{private.AdminKey, "/explain/retention", explainTopic},
	{private.AdminKey, "/groups/events", explainGroup},
	{private.AdminKey, "/groups/lag", explainGroup},
	{private.AdminKey, "/groups/unread", alterCluster},
	{private.AdminKey, "/losses", alterCluster},

	{private.ConsoleKey, Any, Relay},
	{private.ConsoleKey, "GET /cluster", describeCluster},
	{private.ConsoleKey, "GET /health", describeCluster.andByHandler("Leaves out the findings without Alter on the cluster")},
	{private.ConsoleKey, "GET /findings", alterCluster},
	{private.ConsoleKey, "GET /events", alterCluster},
	{private.ConsoleKey, "GET /timeline", alterCluster},
	{private.ConsoleKey, "GET /permissions", Permission{}},
	{private.ConsoleKey, "GET /applications", describeCluster.andByHandler(leavesOut)},
	{private.ConsoleKey, "GET /groups/{group}/troubles", describeGroup.andByHandler(leavesOut)},
	{private.ConsoleKey, "GET /clients", describeCluster.andByHandler(leavesOut)},
	{private.ConsoleKey, "GET /brokers/{broker}/configs", describeConfigs},
	{private.ConsoleKey, "GET /operations", describeCluster},
	{private.ConsoleKey, "GET /operations/{kind}", describeCluster},
	{private.ConsoleKey, "POST /operations/{kind}", operate},
	{private.ConsoleKey, "DELETE /operations/{kind}", operate},
	{private.ConsoleKey, "GET /users", byHandler("Describe on the cluster")},
	{private.ConsoleKey, "POST /users", alterUsers},
	{private.ConsoleKey, "PATCH /users", alterUsers},
	{private.ConsoleKey, "DELETE /users", alterUsers},
	{private.ConsoleKey, "GET /acls", byHandler("Describe on the cluster")},
	{private.ConsoleKey, "POST /acls", alterCluster},
	{private.ConsoleKey, "DELETE /acls", alterCluster},
	{private.ConsoleKey, "GET /acls/decision", describeCluster},
	{private.ConsoleKey, "GET /quotas", byHandler("DescribeConfigs on the cluster")},
	{private.ConsoleKey, "PATCH /quotas", on(acl.Cluster, acl.AlterConfigs)},
	{private.ConsoleKey, "POST /quotas/preview", on(acl.Cluster, acl.AlterConfigs)},
	{private.ConsoleKey, "GET /topics", filtered},
	{private.ConsoleKey, "POST /topics", byHandler("Create on the topic or on the cluster")},
	{private.ConsoleKey, "GET /topics/{topic}", describeTopic},
	{private.ConsoleKey, "DELETE /topics/{topic}", byHandler("Delete on the topic or on the cluster")},
	{private.ConsoleKey, "GET /topics/{topic}/configs", byHandler("DescribeConfigs on the topic")},
	{private.ConsoleKey, "PATCH /topics/{topic}/configs", byHandler("AlterConfigs on the topic")},
	{private.ConsoleKey, "POST /topics/{topic}/configs/preview", on(acl.Topic, acl.AlterConfigs, acl.DescribeConfigs, acl.Describe)},
	{private.ConsoleKey, "POST /topics/{topic}/delete-records", deleteRecords},
	{private.ConsoleKey, "GET /topics/{topic}/erasures", deleteRecords},
	{private.ConsoleKey, "POST /topics/{topic}/erasures", deleteRecords.andByHandler("Write on the topic, for tombstones")},
	{private.ConsoleKey, "POST /topics/{topic}/erasures/count", deleteRecords.andByHandler("Read on the topic, to decode its keys")},
	{private.ConsoleKey, "POST /topics/{topic}/erasures/forms", readLog},
	{private.ConsoleKey, "POST /topics/{topic}/erasures/report", deleteRecords},
	{private.ConsoleKey, "GET /topics/{topic}/elections", on(acl.Topic, acl.DescribeConfigs, acl.Describe)},
	{private.ConsoleKey, "POST /topics/{topic}/partitions", byHandler("Alter on the topic")},
	{private.ConsoleKey, "GET /topics/{topic}/offsets", describeTopic},
	{private.ConsoleKey, "GET /topics/{topic}/groups", describeTopic.andByHandler(leavesOut)},
	{private.ConsoleKey, "GET /topics/{topic}/records", readLog},
	{private.ConsoleKey, "POST /topics/{topic}/partitioner", describeTopic},
	{private.ConsoleKey, "POST /topics/{topic}/encode", on(acl.Topic, acl.Write, acl.Describe)},
	{private.ConsoleKey, "GET /topics/{topic}/subjects", on(acl.Topic, acl.Write, acl.Describe)},
	{private.ConsoleKey, "GET /topics/{topic}/own-subjects", on(acl.Topic, acl.Describe)},
	{private.ConsoleKey, "GET /topics/{topic}/template", on(acl.Topic, acl.Write, acl.Describe)},
	{private.ConsoleKey, "GET /topics/{topic}/partitions/{partition}", readLog},
	{private.ConsoleKey, "POST /topics/{topic}/partitions/{partition}/records", describeTopic.andByHandler("Write on the topic")},
	{private.ConsoleKey, "GET /topics/{topic}/partitions/{partition}/records/{offset}", describeTopic.andByHandler("Read on the topic")},
	{private.ConsoleKey, "GET /topics/{topic}/partitions/{partition}/records/{offset}/schema", readLog},
	{private.ConsoleKey, "GET /topics/{topic}/partitions/{partition}/find", readLog},
	{private.ConsoleKey, "GET /topics/{topic}/partitions/{partition}/retention", explainRetention},
	{private.ConsoleKey, "GET /topics/{topic}/partitions/{partition}/cleaner", explainCleaner},
	{private.ConsoleKey, "POST /topics/{topic}/partitions/{partition}/cleaner", runCleaner},
	{private.ConsoleKey, "GET /topics/{topic}/partitions/{partition}/cleaner/preview", explainCleaner},
	{private.ConsoleKey, "GET /groups", filtered},
	{private.ConsoleKey, "GET /group-summaries", filtered},
	{private.ConsoleKey, "GET /groups/{group}", describeGroup.andByHandler(leavesOut)},
	{private.ConsoleKey, "DELETE /groups/{group}", describeGroup.andByHandler("Delete on the group")},
	{private.ConsoleKey, "GET /groups/{group}/configs", describeGroup.andByHandler("DescribeConfigs on the group")},
	{private.ConsoleKey, "PUT /groups/{group}/backoff", describeGroup.andByHandler("AlterConfigs on the group")},
	{private.ConsoleKey, "GET /groups/{group}/dead-letters", describeGroup.andByHandler(leavesOut)},
	{private.ConsoleKey, "GET /groups/{group}/events", describeGroup.andByHandler(leavesOut)},
	{private.ConsoleKey, "GET /groups/{group}/reset", describeGroup.andByHandler(leavesOut)},
	{private.ConsoleKey, "PUT /groups/{group}/offsets", describeGroup.andByHandler("Read on the group and on the topics")},
	{private.ConsoleKey, "GET /groups/{group}/redrive", redrive},
	{private.ConsoleKey, "POST /groups/{group}/redrive", redrive},
	{private.ConsoleKey, "GET /subjects", byHandler("Leaves out the subjects that GET /subject would refuse")},
	{private.ConsoleKey, "GET /subject", readSubject},
	{private.ConsoleKey, "GET /subject/diff", readSubject},
	{private.ConsoleKey, "POST /subject", byHandler("Write on the subject's topic, or Read and Write on the topic _schemas")},
	{private.ConsoleKey, "POST /subject/check", readSubject},
	{private.ConsoleKey, "DELETE /subject", byHandler("Delete on the subject's topic, or Read and Write on the topic _schemas")},
	{private.ConsoleKey, "PUT /subject/compatibility",
		byHandler("Describe and AlterConfigs on the subject's topic, or Read and Write on the topic _schemas")},

	{private.BackupKey, Any, alterCluster},
	{private.BackupKey, private.BackupErasures, on(acl.Topic, acl.Read)},
	{private.EraseKey, Any, on(acl.Topic, acl.Delete)},

	{private.SchemaLeaderKey, Any, Relay.andByHandler("The caller's permission on the subject")},

	{HTTPRecords, "GET /topics/{topic}", on(acl.Topic, acl.Read)},
	{HTTPRecords, "POST /topics/{topic}", writeTopic},
	{HTTPRecords, "POST /topics/{topic}/partitions/{partition}", writeTopic},
	{HTTPRecords, "POST /v3/clusters/{cluster}/topics/{topic}/records", writeTopic},
	{HTTPRecords, "GET /v3/clusters", Permission{}},
}

// Needs returns the permission of a route. keeps I2
func Needs(api int16, name string) Permission {
	for _, r := range table {
		if r.API == api && r.Name == name {
			return r.Needs
		}
	}
	return alterCluster
}

// Names lists the routes of an API, without Any.
func Names(api int16) (names []string) {
	for _, r := range table {
		if r.API == api && r.Name != Any {
			names = append(names, r.Name)
		}
	}
	return names
}
