package kafkatools

import (
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/acls"
	"github.com/quire-log/quire/internal/kafkatools/cluster"
	"github.com/quire-log/quire/internal/kafkatools/configs"
	"github.com/quire-log/quire/internal/kafkatools/console"
	"github.com/quire-log/quire/internal/kafkatools/dumplog"
	"github.com/quire-log/quire/internal/kafkatools/groups"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/argparse"
	"github.com/quire-log/quire/internal/kafkatools/metadatashell"
	"github.com/quire-log/quire/internal/kafkatools/perf"
	"github.com/quire-log/quire/internal/kafkatools/reassign"
	"github.com/quire-log/quire/internal/kafkatools/server"
	"github.com/quire-log/quire/internal/kafkatools/storage"
	"github.com/quire-log/quire/internal/kafkatools/topics"
	"github.com/quire-log/quire/internal/kafkatools/transactions"
	"github.com/quire-log/quire/internal/kafkatools/verifiable"
)

// Prefix begins the name of every tool.
const Prefix = "kafka-"

// A Tool is one of Kafka's scripts. It parses its own command line, as the Java tool does.
type Tool struct {
	Name, Summary string
	Run           command.Func
	Subcommands   []string // those that Run tells apart, for completion
}

// Tools lists the tools by name. kafka-server-start runs its node by serve.
func Tools(serve server.Serve) []Tool {
	return []Tool{
		{Name: "kafka-acls", Summary: "list, add and remove ACLs", Run: acls.Run},
		{Name: "kafka-broker-api-versions", Summary: "list the API versions of each broker", Run: cluster.BrokerAPIVersions},
		{Name: "kafka-client-metrics", Summary: "manage client metrics subscriptions", Run: configs.ClientMetrics},
		{
			Name: "kafka-cluster", Summary: "show the cluster id, endpoints and API versions; unregister a node",
			Run: cluster.Run, Subcommands: subcommandsOf(cluster.Parser()),
		},
		{Name: "kafka-configs", Summary: "describe and alter configs, quotas and SCRAM credentials", Run: configs.Run},
		{Name: "kafka-console-consumer", Summary: "print the records of a topic", Run: console.Consumer},
		{Name: "kafka-console-producer", Summary: "write lines of standard input to a topic", Run: console.Producer},
		{
			Name: "kafka-console-share-consumer", Summary: "print the records of a topic as a member of a share group",
			Run: console.ShareConsumer,
		},
		{
			Name: "kafka-consumer-groups", Summary: "list, describe and delete consumer groups; reset offsets",
			Run: groups.ConsumerGroups,
		},
		{Name: "kafka-consumer-perf-test", Summary: "measure consumer throughput", Run: perf.Consumer},
		{
			Name: "kafka-delegation-tokens", Summary: "create, renew, expire and describe delegation tokens",
			Run: acls.DelegationTokens,
		},
		{Name: "kafka-delete-records", Summary: "delete records up to an offset", Run: topics.DeleteRecords},
		{Name: "kafka-dump-log", Summary: "print segment, index and snapshot files", Run: dumplog.Run},
		{Name: "kafka-e2e-latency", Summary: "measure end-to-end latency", Run: perf.E2ELatency},
		{
			Name: "kafka-features", Summary: "show and change the feature levels of a cluster",
			Run: cluster.Features, Subcommands: subcommandsOf(cluster.FeaturesParser()),
		},
		{Name: "kafka-get-offsets", Summary: "list partition offsets: earliest, latest or by timestamp", Run: topics.GetOffsets},
		{Name: "kafka-groups", Summary: "list groups of every type", Run: groups.List},
		{Name: "kafka-leader-election", Summary: "trigger leader elections", Run: reassign.LeaderElection},
		{Name: "kafka-log-dirs", Summary: "describe log directories", Run: cluster.LogDirs},
		{
			Name: "kafka-metadata-quorum", Summary: "describe the controller quorum; add and remove controllers",
			Run: cluster.MetadataQuorum, Subcommands: subcommandsOf(cluster.MetadataQuorumParser()),
		},
		{Name: "kafka-metadata-shell", Summary: "browse a metadata snapshot", Run: metadatashell.Run},
		{Name: "kafka-producer-perf-test", Summary: "measure producer throughput and latency", Run: perf.Producer},
		{Name: "kafka-reassign-partitions", Summary: "move partitions between brokers and directories", Run: reassign.Run},
		{
			Name: "kafka-replica-verification", Summary: "check that replicas hold the same data",
			Run: verifiable.ReplicaVerification,
		},
		{Name: "kafka-server-start", Summary: "run a node", Run: server.Start(serve)},
		{Name: "kafka-server-stop", Summary: "stop the nodes of this machine cleanly", Run: server.Stop},
		{Name: "kafka-share-consumer-perf-test", Summary: "measure share consumer throughput", Run: perf.ShareConsumer},
		{Name: "kafka-share-groups", Summary: "list, describe and delete share groups; reset offsets", Run: groups.ShareGroups},
		{
			Name: "kafka-storage", Summary: "format and inspect log directories",
			Run: storage.Run, Subcommands: subcommandsOf(storage.Parser()),
		},
		{
			Name: "kafka-streams-application-reset", Summary: "reset a Kafka Streams application",
			Run: groups.StreamsApplicationReset,
		},
		{
			Name: "kafka-streams-groups", Summary: "list, describe and delete streams groups; reset offsets",
			Run: groups.StreamsGroups,
		},
		{Name: "kafka-topics", Summary: "create, list, describe, change and delete topics", Run: topics.Run},
		{
			Name: "kafka-transactions", Summary: "list and describe transactions; abort hanging ones",
			Run: transactions.Run, Subcommands: subcommandsOf(transactions.Parser()),
		},
		{Name: "kafka-verifiable-consumer", Summary: "consume in a group and print events as JSON", Run: verifiable.Consumer},
		{Name: "kafka-verifiable-producer", Summary: "produce numbers and print each result as JSON", Run: verifiable.Producer},
		{
			Name: "kafka-verifiable-share-consumer", Summary: "consume in a share group and print events as JSON",
			Run: verifiable.ShareConsumer,
		},
	}
}

// subcommandsOf returns the names of a parser's commands.
func subcommandsOf(p *argparse.Parser) []string {
	var words []string
	for _, c := range p.Commands {
		words = append(words, c.Name)
	}
	return words
}
