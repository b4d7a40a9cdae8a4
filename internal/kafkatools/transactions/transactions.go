package transactions

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/argparse"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

func Parser() *argparse.Parser {
	topic := &argparse.Argument{Flags: []string{"--topic"}, Required: true, Help: "The partition's topic."}
	partition := &argparse.Argument{Flags: []string{"--partition"}, Required: true, Type: "Integer", Help: "The partition's number."}
	newer := &argparse.Group{Title: "By offset", Description: "The tool looks up the producer."}
	older := &argparse.Group{Title: "By producer", Description: "For brokers before Kafka 3.0. Give all three."}
	return &argparse.Parser{
		Prog:        "kafka-transactions.sh",
		Description: "Inspect transactions, and find and abort those that hang.",
		Version:     client.KafkaVersion + " (Commit:" + command.KafkaCommit + ")",
		Arguments: []*argparse.Argument{
			{Flags: []string{"-v", "--version"}, Action: argparse.ShowVersion, Help: "Print the Kafka version that Quire matches."},
			{Flags: []string{"--command-config"}, Metavar: "FILE", Help: toolclient.ConfigHelp},
			{Flags: []string{"--bootstrap-server"}, Metavar: "host:port", Required: true, Help: toolclient.ServerHelp},
		},
		CommandsMetavar: "COMMAND",
		Commands: []*argparse.Parser{
			{Name: "list", Help: "Show each transactional id with its coordinator and state.", Arguments: []*argparse.Argument{
				{Flags: []string{"--duration-filter"}, Type: "Long",
					Help: "Only transactions open for more than this many milliseconds. By default, all."},
				{Flags: []string{"--transactional-id-pattern"}, Help: "Only ids that match this regular expression."}}},
			{Name: "describe", Help: "Show one transactional id's producer, state and partitions.",
				Description: "Ask the coordinator about one transactional id.", Arguments: []*argparse.Argument{
					{Flags: []string{"--transactional-id"}, Required: true, Help: "The id to show."}}},
			{Name: "describe-producers", Help: "Show the producers that a partition knows, and their open transactions.",
				Arguments: []*argparse.Argument{
					{Flags: []string{"--broker-id"}, Type: "Integer", Help: "Ask this replica. By default, the leader."}, topic, partition}},
			{Name: "abort", Help: "Write an abort marker to one partition, without the coordinator.",
				Arguments: []*argparse.Argument{topic, partition,
					{Flags: []string{"--start-offset"}, Type: "Long", Group: newer,
						Help: "Where the transaction begins, as find-hanging shows it."},
					{Flags: []string{"--producer-id"}, Type: "Long", Group: older, Help: "The ProducerId that describe-producers shows."},
					{Flags: []string{"--producer-epoch"}, Type: "Integer", Group: older, Help: "Its ProducerEpoch."},
					{Flags: []string{"--coordinator-epoch"}, Type: "Integer", Group: older, Help: "Its LatestCoordinatorEpoch."}}},
			{Name: "find-hanging", Help: "Show transactions that are open in a partition but not at their coordinator.",
				Arguments: []*argparse.Argument{
					{Flags: []string{"--broker-id"}, Type: "Integer", Help: "Search the partitions on this broker. Give this or --topic."},
					{Flags: []string{"--max-transaction-timeout"}, Type: "Integer", Default: "15",
						Help: "Look only at producers that have not written for this many minutes. By default, 15."},
					{Flags: []string{"--topic"}, Help: "Search this topic."},
					{Flags: []string{"--partition"}, Type: "Integer", Help: "Search only this partition of --topic."}}},
			{Name: "forceTerminateTransaction", Help: "Fence a transactional id's producer, which aborts its open transaction.",
				Description: "Take over a transactional id, as a new producer would.", Arguments: []*argparse.Argument{
					{Flags: []string{"--transactionalId"}, Required: true, Help: "The id to fence."}}},
		},
	}
}

// Run is kafka-transactions.
func Run(env command.Env, args []string) int {
	ctx := context.Background()
	parser := Parser()
	values, err := parser.Parse(args)
	if e, ok := err.(*argparse.Error); ok && e.Shown == parser.Version+"\n" {
		fmt.Fprint(env.Stdout, e.Shown)
		return 0
	}
	if err != nil {
		return argparse.PrintError(env, err, 1)
	}
	if e, ok := transactions(ctx, env, values).(*jopt.TerseError); ok {
		fmt.Fprintln(env.Stderr, e.Message)
		return 1
	}
	return 0
}

// debugFailure adds the advice that Kafka's tool appends to each failure.
func debugFailure(what string, err error) error {
	return jopt.Terse("%s: %s. Enable debug logging for additional detail.", what, javacompat.AsException(err).Text())
}

// transactions runs a command. Its errors are terse.
func transactions(ctx context.Context, env command.Env, values *argparse.Values) error {
	props, err := toolclient.OptionalProperties(values.Text("command-config"))
	if err != nil {
		return debugFailure("Failed to load admin client properties", err)
	}
	props["bootstrap.servers"] = values.Text("bootstrap-server")
	admin, err := client.NewAdmin(toolclient.AdminLog(env), props, "adminclient-1")
	if err != nil {
		return &jopt.TerseError{Message: "Exception in thread \"main\" " + javacompat.AsException(err).Trace()}
	}
	defer admin.Close()
	t := &transactionsCommand{admin, env, values}
	switch values.Command {
	case "list":
		return t.list(ctx)
	case "describe":
		return t.describe(ctx)
	case "describe-producers":
		return t.describeProducers(ctx)
	case "abort":
		return t.abort(ctx)
	case "find-hanging":
		return t.findHanging(ctx)
	}
	return t.forceTerminate(ctx)
}

// transactionsCommand is one call of the tool, with its client.
type transactionsCommand struct {
	*client.Admin
	env    command.Env
	values *argparse.Values
}

// A listedTransaction is one with its coordinator.
type listedTransaction struct {
	kmsg.ListTransactionsResponseTransactionState
	coordinator int32
}

// listTransactions asks every broker.
func (t *transactionsCommand) listTransactions(ctx context.Context, req *kmsg.ListTransactionsRequest) ([]listedTransaction, error) {
	cluster, err := t.DescribeCluster(ctx, client.BrokerEndpoints, false)
	if err != nil {
		if !t.HasConnected() {
			err = client.AuthErrorOrTimeout(err, "listTransactions(api=METADATA)")
		}
		return nil, err
	}
	var all []listedTransaction
	for _, b := range cluster.Brokers {
		resp, err := client.CallBroker[*kmsg.ListTransactionsResponse](ctx, t.Admin, "listTransactions", b.NodeID, req)
		if err != nil {
			return nil, err
		}
		if e := kerr.TypedErrorForCode(resp.ErrorCode); e != nil {
			javacompat.LogLine(t.env.Stderr, "ERROR", fmt.Sprintf("[AdminClient clientId=adminclient-1] The `ListTransactions` request sent to broker %d failed because of an unexpected error %s", b.NodeID, e.Message),
				"org.apache.kafka.clients.admin.internals.ListTransactionsHandler", nil)
			return nil, javacompat.Throw(javacompat.ErrorClass(e), fmt.Sprintf("ListTransactions request sent to broker %d failed with an unexpected exception", b.NodeID))
		}
		for _, state := range resp.TransactionStates {
			all = append(all, listedTransaction{state, b.NodeID})
		}
	}
	return all, nil
}

func (t *transactionsCommand) list(ctx context.Context) error {
	req := kmsg.NewPtrListTransactionsRequest()
	req.DurationFilterMillis = -1
	if n, ok := t.values.Number("duration-filter"); ok {
		req.DurationFilterMillis = n
	}
	if t.values.Has("transactional-id-pattern") {
		pattern := t.values.Text("transactional-id-pattern")
		req.TransactionalIDPattern = &pattern
	}
	all, err := t.listTransactions(ctx, req)
	if err != nil {
		return debugFailure("Failed to list transactions", err)
	}
	var rows [][]string
	for _, one := range all {
		rows = append(rows, []string{one.TransactionalID, strconv.Itoa(int(one.coordinator)), strconv.FormatInt(one.ProducerID, 10), one.TransactionState})
	}
	command.PrintTable(t.env.Stdout, []string{"TransactionalId", "Coordinator", "ProducerId", "TransactionState"}, rows)
	return nil
}

// stateOf fetches the state of a transactional id, and returns its coordinator too.
func (t *transactionsCommand) stateOf(ctx context.Context, id string) (*kmsg.DescribeTransactionsResponseTransactionState, int32, error) {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorType, find.CoordinatorKey, find.CoordinatorKeys = 1, id, []string{id}
	found, err := client.Call[*kmsg.FindCoordinatorResponse](ctx, t.Admin, "findCoordinator", find)
	if err != nil {
		return nil, 0, err
	}
	coordinator, code, message := found.NodeID, found.ErrorCode, found.ErrorMessage
	for _, c := range found.Coordinators {
		coordinator, code, message = c.NodeID, c.ErrorCode, c.ErrorMessage
	}
	if e := javacompat.BrokerError(code, message); e != nil {
		return nil, 0, e
	}
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{id}
	// The call follows a coordinator that moves.
	resp, err := client.Call[*kmsg.DescribeTransactionsResponse](ctx, t.Admin, "describeTransactions", req)
	if err != nil {
		return nil, 0, err
	}
	if len(resp.TransactionStates) != 1 {
		return nil, 0, javacompat.BrokerError(-1, nil)
	}
	state := &resp.TransactionStates[0]
	about := "DescribeTransactions request for transactionalId `" + id + "` failed "
	switch e := kerr.TypedErrorForCode(state.ErrorCode); {
	case e == nil:
		return state, coordinator, nil
	case e.Code == kerr.TransactionalIDNotFound.Code:
		return nil, 0, javacompat.Throw(javacompat.ErrorClass(e), about+"because the ID could not be found")
	case e.Code == kerr.TransactionalIDAuthorizationFailed.Code:
		return nil, 0, javacompat.Throw(javacompat.ErrorClass(e), about+"due to authorization failure")
	default:
		return nil, 0, javacompat.Throw(javacompat.ErrorClass(e), about+"due to unexpected error")
	}
}

func (t *transactionsCommand) describe(ctx context.Context) error {
	id := t.values.Text("transactional-id")
	state, coordinator, err := t.stateOf(ctx, id)
	if err != nil {
		return debugFailure("Failed to describe transaction state of transactional-id `"+id+"`", err)
	}
	started, duration := "None", "None"
	if state.StartTimestamp >= 0 {
		started = strconv.FormatInt(state.StartTimestamp, 10)
		duration = strconv.FormatInt(time.Now().UnixMilli()-state.StartTimestamp, 10)
	}
	var partitions []client.TopicPartition
	for _, topic := range state.Topics {
		for _, p := range topic.Partitions {
			partitions = append(partitions, client.TopicPartition{Topic: topic.Topic, Partition: p})
		}
	}
	javacompat.HashMapOrder(partitions, javacompat.PartitionHash, javacompat.HashMapCapacity)
	command.PrintTable(t.env.Stdout, []string{"CoordinatorId", "TransactionalId", "ProducerId", "ProducerEpoch", "TransactionState", "TransactionTimeoutMs",
		"CurrentTransactionStartTimeMs", "TransactionDurationMs", "TopicPartitions"}, [][]string{{
		strconv.Itoa(int(coordinator)), id, strconv.FormatInt(state.ProducerID, 10), strconv.Itoa(int(state.ProducerEpoch)), state.State,
		strconv.Itoa(int(state.TimeoutMillis)), started, duration, client.PartitionNames(partitions, ",")}})
	return nil
}

type activeProducer = kmsg.DescribeProducersResponseTopicPartitionActiveProducer

// producersOf fetches a partition's producers from a broker, or by default from its leader.
func (t *transactionsCommand) producersOf(
	ctx context.Context, at client.TopicPartition, broker int32, onBroker bool,
) ([]activeProducer, error) {
	all, err := t.producersOn(ctx, []client.TopicPartition{at}, broker, onBroker)
	return all[at], err
}

// producersOn is producersOf for several partitions.
func (t *transactionsCommand) producersOn(
	ctx context.Context, partitions []client.TopicPartition, broker int32, onBroker bool,
) (map[client.TopicPartition][]activeProducer, error) {
	byBroker := map[int32][]client.TopicPartition{}
	if onBroker {
		there, err := t.HasNode(ctx, broker)
		if err != nil {
			return nil, err
		}
		if !there {
			return nil, client.NoBrokerError("describeProducers(api=DESCRIBE_PRODUCERS)")
		}
		byBroker[broker] = partitions
	} else {
		leaders, err := t.leadersOf(ctx, "describeProducers", partitions)
		if err != nil {
			return nil, err
		}
		for _, at := range partitions {
			byBroker[leaders[at]] = append(byBroker[leaders[at]], at)
		}
	}
	found := map[client.TopicPartition][]activeProducer{}
	for id, partitions := range byBroker {
		req := kmsg.NewPtrDescribeProducersRequest()
		for topic, numbers := range client.ByTopic(partitions) {
			req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: numbers})
		}
		resp, err := client.CallBroker[*kmsg.DescribeProducersResponse](ctx, t.Admin, "describeProducers", id, req)
		if err != nil {
			return nil, err
		}
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				at := client.TopicPartition{Topic: topic.Topic, Partition: p.Partition}
				if e := kerr.TypedErrorForCode(p.ErrorCode); e != nil {
					return nil, producersRefused(e, p.ErrorMessage, at, id)
				}
				found[at] = p.ActiveProducers
			}
		}
	}
	return found, nil
}

// producersRefused returns the exception of Java's client for an error of DescribeProducers.
func producersRefused(e *kerr.Error, message *string, at client.TopicPartition, broker int32) error {
	switch e.Code {
	case kerr.NotLeaderForPartition.Code:
		return javacompat.Throw(javacompat.ErrorClass(e), fmt.Sprintf("Failed to describe active producers for partition %s on brokerId %d", at, broker))
	case kerr.UnknownTopicOrPartition.Code:
		return client.NoBrokerError("describeProducers(api=DESCRIBE_PRODUCERS)") // Java's client retries until it times out
	case kerr.TopicAuthorizationFailed.Code:
		return javacompat.Throw(javacompat.ErrorClass(e), fmt.Sprintf("Failed to describe active producers for partition `%s` due to authorization failure on topic `%s`", at, at.Topic))
	}
	return javacompat.BrokerError(e.Code, message)
}

// leadersOf asks for the leaders of partitions.
func (t *transactionsCommand) leadersOf(
	ctx context.Context, call string, partitions []client.TopicPartition,
) (map[client.TopicPartition]int32, error) {
	var topics []string
	for _, at := range partitions {
		if !slices.Contains(topics, at.Topic) {
			topics = append(topics, at.Topic)
		}
	}
	leaders := map[client.TopicPartition]int32{}
	if topics == nil {
		return leaders, nil
	}
	resp, err := t.Metadata(ctx, "topicMetadata", topics)
	if err != nil {
		return nil, err
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if p.Leader >= 0 {
				leaders[client.TopicPartition{Topic: *topic.Topic, Partition: p.Partition}] = p.Leader
			}
		}
	}
	for _, at := range partitions {
		if _, ok := leaders[at]; !ok {
			// Java's client asks for the leader until its time is over.
			return nil, client.NoBrokerError(call + "(api=METADATA)")
		}
	}
	return leaders, nil
}

// offsetOrNone is an offset, if there is one.
func offsetOrNone(offset int64) string {
	if offset < 0 {
		return "None"
	}
	return strconv.FormatInt(offset, 10)
}

func (t *transactionsCommand) partition() client.TopicPartition {
	n, _ := t.values.Number("partition")
	return client.TopicPartition{Topic: t.values.Text("topic"), Partition: int32(n)}
}

func (t *transactionsCommand) describeProducers(ctx context.Context) error {
	at := t.partition()
	where := "leader"
	broker, onBroker := t.values.Number("broker-id")
	if onBroker {
		where = fmt.Sprintf("broker %d", broker)
	}
	producers, err := t.producersOf(ctx, at, int32(broker), onBroker)
	if err != nil {
		return debugFailure(fmt.Sprintf("Failed to describe producers for partition %s on %s", at, where), err)
	}
	var rows [][]string
	for _, p := range producers {
		rows = append(rows, []string{strconv.FormatInt(p.ProducerID, 10), strconv.Itoa(int(p.ProducerEpoch)), strconv.Itoa(int(p.CoordinatorEpoch)),
			strconv.Itoa(int(p.LastSequence)), strconv.FormatInt(p.LastTimestamp, 10), offsetOrNone(p.CurrentTxnStartOffset)})
	}
	command.PrintTable(t.env.Stdout, []string{"ProducerId", "ProducerEpoch", "LatestCoordinatorEpoch", "LastSequence", "LastTimestamp", "CurrentTransactionStartOffset"}, rows)
	return nil
}

// abort writes an abort marker to a partition, regardless of the transaction's state at its coordinator.
func (t *transactionsCommand) abort(ctx context.Context) error {
	at := t.partition()
	marker := kmsg.NewWriteTxnMarkersRequestMarker()
	start, hasStart := t.values.Number("start-offset")
	producer, hasProducer := t.values.Number("producer-id")
	switch {
	case !hasStart && !hasProducer:
		return jopt.Terse("The transaction to abort must be identified either with --start-offset (for brokers on 3.0 or above) or with --producer-id, --producer-epoch, and --coordinator-epoch (for older brokers)")
	case hasStart:
		producers, err := t.producersOf(ctx, at, 0, false)
		if err != nil {
			return debugFailure(fmt.Sprintf("Failed to validate producer state for partition %s", at), err)
		}
		i := slices.IndexFunc(producers, func(p activeProducer) bool { return p.CurrentTxnStartOffset >= 0 && p.CurrentTxnStartOffset == start })
		if i < 0 {
			return jopt.Terse("Could not find any open transactions starting at offset %d on partition %s", start, at)
		}
		p := producers[i]
		marker.ProducerID, marker.ProducerEpoch, marker.CoordinatorEpoch = p.ProducerID, int16(p.ProducerEpoch), max(p.CoordinatorEpoch, 0)
	default:
		epoch, ok := t.values.Number("producer-epoch")
		if !ok {
			return jopt.Terse("Missing required argument --producer-epoch")
		}
		coordinatorEpoch, ok := t.values.Number("coordinator-epoch")
		if !ok {
			return jopt.Terse("Missing required argument --coordinator-epoch")
		}
		// Brokers before 3.0 took the epoch of a coordinator that they did not know to be newer than any.
		marker.ProducerID, marker.ProducerEpoch, marker.CoordinatorEpoch = producer, int16(epoch), max(int32(coordinatorEpoch), 0)
	}
	leaders, err := t.leadersOf(ctx, "abortTransaction", []client.TopicPartition{at})
	if err == nil {
		err = t.writeMarker(ctx, marker, at, leaders[at])
	}
	if err != nil {
		return debugFailure(fmt.Sprintf("Failed to abort transaction AbortTransactionSpec(groupPartition=%s, producerId=%d, producerEpoch=%d, coordinatorEpoch=%d)",
			at, marker.ProducerID, marker.ProducerEpoch, marker.CoordinatorEpoch), err)
	}
	return nil
}

func (t *transactionsCommand) writeMarker(
	ctx context.Context, marker kmsg.WriteTxnMarkersRequestMarker, at client.TopicPartition, leader int32,
) error {
	topic := kmsg.NewWriteTxnMarkersRequestMarkerTopic()
	topic.Topic, topic.Partitions = at.Topic, []int32{at.Partition}
	marker.Topics = append(marker.Topics, topic)
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Markers = append(req.Markers, marker)
	resp, err := client.CallBroker[*kmsg.WriteTxnMarkersResponse](ctx, t.Admin, "abortTransaction", leader, req)
	if err != nil {
		return err
	}
	for _, m := range resp.Markers {
		for _, topic := range m.Topics {
			for _, p := range topic.Partitions {
				if e := javacompat.BrokerError(p.ErrorCode, nil); e != nil {
					return e
				}
			}
		}
	}
	return nil
}

// forceTerminate ends a transaction by taking over its id as a new producer would.
func (t *transactionsCommand) forceTerminate(ctx context.Context) error {
	id := t.values.Text("transactionalId")
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = &id, t.TimeoutMillis(), -1, -1
	resp, err := client.Call[*kmsg.InitProducerIDResponse](ctx, t.Admin, "fenceProducers", req)
	if err == nil {
		err = client.BrokerError(resp.ErrorCode, nil)
	}
	if err != nil {
		return debugFailure("Failed to force terminate transactionalId `"+id+"`", err)
	}
	return nil
}
