package everycommand

// A bound says how long a command may take.
type bound int

const (
	// whole: --timeout bounds the command.
	whole bound = iota
	// waits: --timeout bounds a wait, and the last look at the cluster follows it.
	waits
	// steps: --timeout bounds each step without progress.
	steps
	// own: the line has the timeout, and names the cluster.
	own
	// kafkas: Kafka's timeouts and messages apply, so the command need not name a node.
	kafkas
	// endless: as kafkas, for a tool that runs until it gets a signal.
	endless
)

// A row is one run of a command. In its arguments, $DIR is a directory with some files, $FAULTY is the id of the node with the
// fault, and $OTHER that of another.
type row struct {
	command, args string
	bound         bound
	// answer, if it is not empty, is a part of the output that makes a failure the cluster's answer.
	answer string
}

// rows run at the same time, so each has topics, groups and users of its own to change. prepare creates them.
var rows = []row{
	{command: "topic list"},
	{command: "topic create", args: "new"},
	{command: "topic describe", args: "orders"},
	{command: "topic config", args: "configured retention.ms=1h --yes"},
	{command: "topic delete", args: "deleted --yes"},
	{command: "topic trim", args: "trimmed --before end --yes"},
	{command: "topic add-partitions", args: "grown --total 6 --yes"},
	{command: "topic repartition", args: "orders orders-v2 --partitions 4", bound: steps},
	{command: "topic set-replication", args: "thinned 2 --yes --force", bound: steps},
	{command: "produce", args: "produced --key-separator :", bound: steps},
	{command: "consume", args: "orders", bound: steps},
	{command: "consume", args: "orders --group readers --count 12", bound: steps},
	{command: "copy", args: "orders copied", bound: steps},
	{command: "export", bound: steps},
	{command: "apply", args: "$DIR/declared.yaml --yes", bound: steps},
	{command: "group list"},
	{command: "group describe", args: "a"},
	{command: "group reset", args: "b --topic orders --to-earliest --yes"},
	{command: "group delete", args: "c --yes"},
	{command: "group config", args: "a share.delivery.backoff.ms=1s"},
	{command: "group redrive", args: "a --dead-letter-topic orders --yes", bound: steps},
	{command: "group lag"},
	{command: "group events"},
	{command: "schema list", bound: steps},
	{command: "schema show", args: "orders-value"},
	{command: "schema register", args: "new-value $DIR/order.avsc"},
	{command: "schema check", args: "orders-value $DIR/order.avsc"},
	{command: "schema compatibility", args: "configured-value --set FULL"},
	{command: "schema delete", args: "deleted-value --yes"},
	// An erasure waits for every replica, and its report lists those that have not finished.
	{command: "erase", args: "--topic erased --key k1 --yes", answer: "Not finished", bound: waits},
	{command: "erase status", args: "--topic forgotten", answer: "Not finished", bound: waits},
	{command: "erase forget", args: "unknown --yes", answer: "there is no erase request", bound: waits},
	{command: "erase strays", args: "--yes", bound: waits},
	{command: "user list"},
	{command: "user create", args: "new --generate"},
	{command: "user password", args: "renewed --generate"},
	{command: "user delete", args: "deleted --yes"},
	{command: "acl list"},
	{command: "acl add", args: "renewed --producer --topic new"},
	{command: "acl remove", args: "deleted --all --yes"},
	{command: "client list"},
	{command: "quota list"},
	{command: "quota set", args: "--user renewed --produce 1MiB --yes"},
	{command: "quota delete", args: "--user deleted --yes"},
	{command: "cluster status", bound: waits},
	{command: "cluster status", args: "--wait", bound: waits},
	{command: "cluster rebalance", args: "--yes", bound: steps},
	// Two brokers cannot hold three replicas.
	{command: "cluster decommission", args: "$FAULTY --yes", bound: steps, answer: "refused, and nothing was changed"},
	// A refusal needs no wait. It names the kind of obstacle, such as a stalled disk, and the command that finds the node.
	{command: "cluster maintenance", args: "$OTHER --dry-run --force", bound: steps, answer: "cannot stop now"},
	{command: "cluster add-voter", args: "$FAULTY --yes", bound: steps},
	{command: "cluster remove-voter", args: "$FAULTY --yes", answer: "the quorum is static"},
	{command: "cluster elect", args: "--all --yes"},
	{command: "cluster losses", args: "--acknowledge"},
	{command: "cluster restore-loss", args: "0123456789ab", answer: "0123456789ab", bound: steps},
	{command: "cluster config", args: "log.retention.ms=30d --yes"},
	{command: "mirror status"},
	{command: "mirror run", args: "--from $SERVERS", bound: steps, answer: "the same cluster"},
	{command: "mirror verify", args: "--from $SERVERS", bound: steps, answer: "no mirrored topics"},
	{command: "mirror promote", args: "--from $SERVERS --all --yes", bound: waits, answer: "no mirrored topics"},
	{command: "mirror reverse", args: "--from $SERVERS --all --yes", bound: waits, answer: "the same cluster"},
	{command: "mirror home", args: "--from $SERVERS --yes", bound: steps, answer: "the same cluster"},
	{command: "mirror reserve", args: "--all", bound: steps},
	{command: "mirror failover", args: "--all --yes", bound: waits, answer: "no mirrored topics"},
	{command: "backup create", args: "file://$DIR/new --topic orders", bound: steps},
	{command: "backup restore", args: "file://$DIR/backup --topic orders=restored --no-groups --yes", bound: steps},
	{command: "backup verify", args: "file://$DIR/backup --against-cluster", bound: steps},
	{command: "table run", args: "$DIR/new-tables --topics orders --keep 1d --once", bound: steps},
	{command: "table status", args: "$DIR/tables", bound: steps},
	{command: "table verify", args: "$DIR/tables", bound: steps},
	// The simulated clock is in the year 2000, which is a problem to doctor.
	{command: "doctor", bound: steps, answer: "the quorum has a leader"},
	{command: "explain retention", args: "orders --wait", bound: waits},
	{command: "explain compaction", args: "orders", bound: waits},
	{command: "explain leader", args: "orders", bound: waits},
	{command: "explain config", args: "orders retention.ms", bound: waits},
	{command: "explain events", bound: waits},
	{command: "explain acl", args: "User:renewed Write Topic:orders", bound: waits},
	{command: "classic import", args: "$DIR/classic/old-0 --topic imported", bound: steps},
	{command: "container kafka-ready", args: "-b $SERVERS 3 $TIMEOUT", bound: own},
	{command: "kubernetes before-upgrade", args: "--root $DIR/before --timeout $TIMEOUT", bound: own},
	{command: "kubernetes after-upgrade", args: "--root $DIR/after --timeout $TIMEOUT", bound: own},
	{command: "kubernetes apply", args: "--root $DIR/apply --timeout $TIMEOUT", bound: own},
	// The nodes do not serve the probes of pods, so none can be asked for its turn.
	{command: "kubernetes pre-stop", args: "--root $DIR/stop --timeout $TIMEOUT", bound: own, answer: "may just have stopped"},

	{command: "kafka-acls", args: "$BOOTSTRAP --list", bound: kafkas},
	{command: "kafka-broker-api-versions", args: "$BOOTSTRAP", bound: kafkas},
	{command: "kafka-client-metrics", args: "$BOOTSTRAP --list", bound: kafkas},
	{command: "kafka-cluster", args: "cluster-id $BOOTSTRAP", bound: kafkas},
	{command: "kafka-configs", args: "$BOOTSTRAP --describe --entity-type brokers", bound: kafkas},
	{command: "kafka-console-consumer", args: "$BOOTSTRAP --topic orders --from-beginning", bound: endless},
	{command: "kafka-console-producer", args: "$BOOTSTRAP --topic produced", bound: kafkas},
	{command: "kafka-console-share-consumer", args: "$BOOTSTRAP --topic orders", bound: endless},
	{command: "kafka-consumer-groups", args: "$BOOTSTRAP --describe --group a", bound: kafkas},
	{command: "kafka-consumer-perf-test", args: "$BOOTSTRAP --topic orders --num-records 12", bound: kafkas},
	{command: "kafka-delegation-tokens", args: "$BOOTSTRAP --describe --command-config $DIR/empty", bound: kafkas, answer: "Token"},
	{command: "kafka-delete-records", args: "$BOOTSTRAP --offset-json-file $DIR/offsets.json", bound: kafkas},
	{command: "kafka-e2e-latency", args: "$BOOTSTRAP --topic echoed --num-records 3 --producer-acks all --record-size 10", bound: kafkas},
	{command: "kafka-features", args: "$BOOTSTRAP describe", bound: kafkas},
	{command: "kafka-get-offsets", args: "$BOOTSTRAP --topic orders", bound: kafkas},
	{command: "kafka-groups", args: "$BOOTSTRAP --list", bound: kafkas},
	{command: "kafka-leader-election", args: "$BOOTSTRAP --election-type preferred --topic orders --partition 0", bound: kafkas},
	{command: "kafka-log-dirs", args: "$BOOTSTRAP --describe", bound: kafkas},
	{command: "kafka-metadata-quorum", args: "$BOOTSTRAP describe --status", bound: kafkas},
	{command: "kafka-producer-perf-test", args: "$BOOTSTRAP --topic perf --num-records 1 --record-size 9 --throughput 9", bound: kafkas},
	{command: "kafka-reassign-partitions", args: "$BOOTSTRAP --list", bound: kafkas},
	{command: "kafka-replica-verification", args: "--broker-list $SERVERS --topics-include orders", bound: endless},
	{command: "kafka-share-consumer-perf-test", args: "$BOOTSTRAP --topic orders --num-records 1", bound: kafkas},
	{command: "kafka-share-groups", args: "$BOOTSTRAP --list", bound: kafkas},
	{command: "kafka-streams-application-reset", args: "$BOOTSTRAP --application-id app --input-topics orders", bound: kafkas},
	{command: "kafka-streams-groups", args: "$BOOTSTRAP --list", bound: kafkas},
	{command: "kafka-topics", args: "$BOOTSTRAP --describe --topic orders", bound: kafkas},
	{command: "kafka-transactions", args: "$BOOTSTRAP list", bound: kafkas},
	{command: "kafka-verifiable-consumer", args: "$BOOTSTRAP --topic orders --group-id verified", bound: endless},
	{command: "kafka-verifiable-producer", args: "$BOOTSTRAP --topic produced --max-messages 1", bound: kafkas},
	{command: "kafka-verifiable-share-consumer", args: "$BOOTSTRAP --topic orders --group-id shared", bound: endless},
}

// withoutCluster are the commands that are no clients of a cluster, by the reason. A name covers its subcommands.
var withoutCluster = map[string][]string{
	"runs a node": {"serve", "dev", "container", "kubernetes start", "classic serve", "kafka-server-start"},
	"works on this machine": {
		"init", "kubernetes prepare", "profile", "cluster recover", "backup list", "backup prune", "config", "repair", "verify", "migrate",
		"classic dump", "classic verify", "classic append", "link", "completion", "version", "help",
		"kafka-dump-log", "kafka-metadata-shell", "kafka-server-stop", "kafka-storage",
	},
}
