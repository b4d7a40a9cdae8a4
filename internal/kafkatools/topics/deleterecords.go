package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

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
	requestDeletion(ctx, admin, env, wanted)
	return nil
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

func requestDeletion(ctx context.Context, a *client.Admin, env command.Env, wanted []client.PartitionOffset) {
	fmt.Fprintln(env.Stdout, "Executing records delete operation")
	offsets := make(map[client.TopicPartition]int64, len(wanted))
	for _, w := range wanted {
		offsets[w.TopicPartition] = w.Offset
	}
	outcomes := a.DeleteRecords(ctx, offsets)
	fmt.Fprintln(env.Stdout, "Records delete operation completed:")
	slices.SortFunc(wanted, client.ComparePartitionOffsets)
	for _, w := range wanted {
		outcome := outcomes[w.TopicPartition]
		if outcome.Err == nil {
			fmt.Fprintf(env.Stdout, "partition: %s\tlow_watermark: %d\n", w.TopicPartition, outcome.LowWatermark)
			continue
		}
		if client.Is(outcome.Err, kerr.UnknownTopicOrPartition) { // Java's client asks for the leader until its time is over
			outcome.Err = &client.TimeoutError{Call: client.FindLeadersCall, After: a.APITimeout}
		}
		if refusal, ok := errors.AsType[*kerr.Error](outcome.Err); ok && outcome.FromLeader {
			message := fmt.Sprintf("DeleteRecords request for topic partition %s failed due to an unexpected error %s",
				w.TopicPartition, refusal.Message)
			toolclient.AdminLog(env).Unexpected("DeleteRecordsHandler", message)
		}
		fmt.Fprintf(env.Stdout, "partition: %s\terror: %s\n", w.TopicPartition, javacompat.AsException(outcome.Err).Error())
	}
}
