package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

var deleteRecordsPurpose = jopt.Purpose{
	Help:        "Delete the records of partitions below given offsets.",
	NoArguments: "This tool helps to delete records of the given partitions down to the specified offset.",
}

func deleteRecordsParser() *jopt.Parser {
	return jopt.New(
		jopt.Option{Name: "bootstrap-server", Arg: jopt.RequiredArg, ArgName: "host:port",
			Help: toolclient.ServerHelp + " Required."},
		jopt.Option{Name: "offset-json-file", Arg: jopt.RequiredArg, ArgName: "file",
			Help: "Where each partition is to start; offset -1 is its high watermark. Required.\n" +
				`{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "offset": 100}]}`},
		jopt.Option{Name: "command-config", Arg: jopt.RequiredArg, ArgName: "file",
			Help: toolclient.ConfigHelp},
	)
}

// DeleteRecords is kafka-delete-records. It prints a broker's errors by partition, and still exits with 0.
func DeleteRecords(env command.Env, args []string) int {
	ctx := context.Background()
	return jopt.Exit(env, deleteRecords(ctx, env, args))
}

func deleteRecords(ctx context.Context, env command.Env, args []string) error {
	set, err := deleteRecordsParser().ParseCommand(env, args, deleteRecordsPurpose)
	if err != nil {
		return err
	}
	if err := set.Require("bootstrap-server", "offset-json-file"); err != nil {
		return err
	}
	path, _, err := set.Text("offset-json-file")
	if err != nil {
		return err
	}
	admin, err := toolclient.AdminFromFlags(env, set, "adminclient-1")
	if err != nil {
		return err
	}
	defer admin.Close()
	text, err := textfile.Read(path)
	if err != nil {
		return javacompat.FileError(path, err)
	}
	wanted, err := parseOffsetFile(text)
	if err != nil {
		return err
	}
	return requestDeletion(ctx, admin, env, wanted)
}

// parseOffsetFile reads the new start offset of each partition. A partition may be named only once.
func parseOffsetFile(text []byte) ([]client.PartitionOffset, error) {
	const operation = "org.apache.kafka.tools.AdminOperationException"
	root, err := javacompat.ParseJSON(string(text), operation, "The input string is not a valid JSON")
	if err != nil {
		return nil, err
	}
	if version, err := root.Version(); err != nil {
		return nil, err
	} else if version != 1 {
		return nil, javacompat.Throw(operation, fmt.Sprintf("Not supported version field value %d", version))
	}
	list, err := root.Field("partitions")
	if err != nil {
		return nil, javacompat.Throw(operation, "Missing partitions field")
	}
	entries, err := list.Array(javacompat.JSONArray)
	if err != nil {
		return nil, err
	}
	var rows []client.PartitionOffset
	var twice []string
	for _, e := range entries {
		var row client.PartitionOffset
		topic, noTopic := e.Field("topic")
		partition, noPartition := e.Field("partition")
		offset, noOffset := e.Field("offset")
		var invalid [3]error
		row.Topic, invalid[0] = topic.Str()
		row.Partition, invalid[1] = partition.Int32()
		row.Offset, invalid[2] = offset.Int64()
		if err := cmp.Or(noTopic, invalid[0], noPartition, invalid[1], noOffset, invalid[2]); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(rows, func(r client.PartitionOffset) bool { return r.TopicPartition == row.TopicPartition }) && !slices.Contains(twice, row.String()) {
			twice = append(twice, row.String())
		}
		rows = append(rows, row)
	}
	if twice != nil {
		return nil, javacompat.Throw("org.apache.kafka.tools.AdminCommandFailedException", "Offset json file contains duplicate topic partitions: "+strings.Join(twice, ","))
	}
	return rows, nil
}

// highWatermark is the offset in the file that asks to delete all records of a partition.
const highWatermark = -1

// findDeletionLeaders is the name of the call that a timeout reports.
const findDeletionLeaders = "topicMetadata"

// A deletion moves each partition from pending to results.
type deletion struct {
	admin   *client.Admin
	pending map[client.TopicPartition]int64  // the new start offset
	results map[client.TopicPartition]string // the output
}

func requestDeletion(ctx context.Context, a *client.Admin, env command.Env, wanted []client.PartitionOffset) error {
	fmt.Fprintln(env.Stdout, "Executing records delete operation")
	d := deletion{admin: a, pending: map[client.TopicPartition]int64{}, results: map[client.TopicPartition]string{}}
	for _, w := range wanted {
		d.pending[w.TopicPartition] = w.Offset
	}
	if err := d.run(ctx, env); err != nil {
		d.fail(err, d.partitions()...)
	}
	fmt.Fprintln(env.Stdout, "Records delete operation completed:")
	slices.SortFunc(wanted, client.ComparePartitionOffsets)
	for _, w := range wanted {
		fmt.Fprintf(env.Stdout, "partition: %s\t%s\n", w.TopicPartition, d.results[w.TopicPartition])
	}
	return nil
}

func (d deletion) partitions() []client.TopicPartition { return slices.Collect(maps.Keys(d.pending)) }

func (d deletion) fail(err error, partitions ...client.TopicPartition) {
	for _, p := range partitions {
		d.results[p] = "error: " + javacompat.AsException(err).Error()
		delete(d.pending, p)
	}
}

// run returns an error that applies to all pending partitions.
func (d deletion) run(ctx context.Context, env command.Env) error {
	if err := d.failLeaderless(ctx); err != nil {
		return err
	}
	if err := d.resolveHighWatermarks(ctx); err != nil || len(d.pending) == 0 {
		return err
	}
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis = d.admin.TimeoutMillis()
	for topic, numbers := range client.ByTopic(d.partitions()) {
		t := kmsg.DeleteRecordsRequestTopic{Topic: topic}
		for _, number := range numbers {
			offset := d.pending[client.TopicPartition{Topic: topic, Partition: number}]
			t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: number, Offset: offset})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := client.Call[*kmsg.DeleteRecordsResponse](ctx, d.admin, "deleteRecords", req)
	if err != nil {
		return err
	}
	noteDeleted(env, resp, d.results)
	return nil
}

// failLeaderless ends the partitions that no broker can answer for. franz-go would fail the whole request for one of them.
func (d deletion) failLeaderless(ctx context.Context) error {
	if len(d.pending) == 0 {
		return nil
	}
	byTopic := maps.Collect(client.ByTopic(d.partitions()))
	resp, err := d.admin.Metadata(ctx, findDeletionLeaders, slices.Collect(maps.Keys(byTopic)))
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		leaders := map[int32]int32{}
		for _, p := range t.Partitions {
			leaders[p.Partition] = p.Leader
		}
		for _, number := range byTopic[*t.Topic] {
			p := client.TopicPartition{Topic: *t.Topic, Partition: number}
			switch leader, exists := leaders[number]; {
			case t.ErrorCode == kerr.UnknownTopicOrPartition.Code: // Java's client asks for the leader until its time is over
				d.fail(&client.TimeoutError{Call: findDeletionLeaders, After: d.admin.APITimeout}, p)
			case !exists:
				d.fail(client.BrokerError(cmp.Or(t.ErrorCode, kerr.UnknownTopicOrPartition.Code), nil), p)
			case leader < 0:
				d.fail(client.BrokerError(kerr.LeaderNotAvailable.Code, nil), p)
			}
		}
	}
	return nil
}

// resolveHighWatermarks replaces highWatermark with offsets. Otherwise a retry would delete the records written since the first try.
func (d deletion) resolveHighWatermarks(ctx context.Context) error {
	unresolved := slices.DeleteFunc(d.partitions(), func(p client.TopicPartition) bool { return d.pending[p] != highWatermark })
	ends, err := d.admin.ListOffsets(ctx, unresolved, client.OffsetSpecs["latest"])
	if partial, ok := errors.AsType[*client.PartialError](err); ok {
		d.fail(partial.First, partial.Missing...)
	} else if err != nil {
		return err
	}
	maps.Copy(d.pending, ends)
	return nil
}

// noteDeleted turns a response into the output line of each partition.
func noteDeleted(env command.Env, resp *kmsg.DeleteRecordsResponse, result map[client.TopicPartition]string) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			at := client.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			switch e := javacompat.BrokerError(p.ErrorCode, nil); {
			case e == nil:
				result[at] = fmt.Sprintf("low_watermark: %d", p.LowWatermark)
			default:
				message := fmt.Sprintf("DeleteRecords request for topic partition %s failed due to an unexpected error %s",
					at, kerr.TypedErrorForCode(p.ErrorCode).Message)
				toolclient.AdminLog(env).Unexpected("DeleteRecordsHandler", message)
				result[at] = "error: " + e.Error()
			}
		}
	}
}
