package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

var logDirsPurpose = jopt.Purpose{
	Help:        "Print the size of each replica in the brokers' log directories, as JSON.",
	NoArguments: "This tool helps to query log directory usage on the specified brokers.",
}

func logDirsParser() *jopt.Parser {
	return jopt.New(
		jopt.Option{Name: "bootstrap-server", Arg: jopt.RequiredArg, ArgName: "host:port",
			Help: toolclient.ServerHelp + " Required."},
		toolclient.AdminConfigOption(),
		jopt.Option{Name: "describe", Help: "Print the report. Required."},
		jopt.Option{Name: "topic-list", Arg: jopt.RequiredArg, ArgName: "topics",
			Help: "Report only these topics, separated by commas. By default, all."},
		jopt.Option{Name: "broker-list", Arg: jopt.RequiredArg, ArgName: "ids",
			Help: "Ask only these broker ids, separated by commas. By default, all."},
	)
}

// LogDirs is kafka-log-dirs.
func LogDirs(env command.Env, args []string) int {
	ctx := context.Background()
	return jopt.Exit(env, logDirs(ctx, env, args))
}

func logDirs(ctx context.Context, env command.Env, args []string) error {
	set, err := logDirsParser().ParseCommand(env, args, logDirsPurpose)
	if err != nil {
		return err
	}
	if err := set.Require("bootstrap-server", "describe"); err != nil {
		return err
	}
	admin, err := toolclient.AdminFromFlags(env, set, "log-dirs-tool")
	if err != nil {
		return err
	}
	defer admin.Close()
	topics, err := logDirsWords(set, "topic-list")
	if err != nil {
		return err
	}
	brokers, err := logDirsBrokers(ctx, admin, env, set)
	if err != nil {
		return err
	}
	fmt.Fprintln(env.Stdout, "Querying brokers for log directories information")
	report := logDirsReport{Version: 1, Brokers: []brokerDirs{}}
	for _, b := range brokers {
		dirs, err := logDirsOf(ctx, admin, b, topics)
		if err != nil {
			return javacompat.ExecutionException(err)
		}
		report.Brokers = append(report.Brokers, brokerDirs{b, dirs})
	}
	fmt.Fprintf(env.Stdout, "Received log directory information from brokers %s\n", command.JoinIDs(brokers, ","))
	encoder := json.NewEncoder(env.Stdout)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(report)
}

// logDirsReport is the JSON output. Its fields are in the order of Kafka's tool.
type logDirsReport struct {
	Brokers []brokerDirs `json:"brokers"`
	Version int          `json:"version"`
}

type brokerDirs struct {
	Broker  int32    `json:"broker"`
	LogDirs []oneDir `json:"logDirs"`
}

type oneDir struct {
	Partitions []dirPartition `json:"partitions"`
	Error      *string        `json:"error"` // the class of the exception
	LogDir     string         `json:"logDir"`
}

type dirPartition struct {
	Partition string `json:"partition"`
	Size      int64  `json:"size"`
	OffsetLag int64  `json:"offsetLag"`
	IsFuture  bool   `json:"isFuture"`
}

// logDirsWords reads a comma-separated list and drops duplicates. Nil means all.
func logDirsWords(set *jopt.OptionSet, option string) ([]string, error) {
	text, _, err := set.Text(option)
	if err != nil {
		return nil, err
	}
	var words []string
	for word := range strings.SplitSeq(text, ",") {
		if word != "" && !slices.Contains(words, word) {
			words = append(words, word)
		}
	}
	return words, nil
}

// logDirsBrokers returns the brokers to ask. All of them must exist.
func logDirsBrokers(ctx context.Context, a *client.Admin, env command.Env, set *jopt.OptionSet) ([]int32, error) {
	cluster, err := a.DescribeCluster(ctx, client.BrokerEndpoints, false)
	if err != nil {
		return nil, javacompat.ExecutionException(err)
	}
	var present []int32
	for _, b := range cluster.Brokers {
		present = append(present, b.NodeID)
	}
	slices.Sort(present)
	words, err := logDirsWords(set, "broker-list")
	if err != nil || words == nil {
		return present, err
	}
	var wanted, unknown []int32
	for _, word := range words {
		id, err := javacompat.ParseInt(word, 32)
		if err != nil {
			return nil, err
		}
		wanted = append(wanted, int32(id))
		if !slices.Contains(present, int32(id)) {
			unknown = append(unknown, int32(id))
		}
	}
	if unknown != nil {
		fmt.Fprintf(env.Stderr, "ERROR: The given brokers do not exist from --broker-list: %s. Current existent brokers: %s\n", command.JoinIDs(unknown, ","), command.JoinIDs(present, ","))
		return nil, &command.ExitError{Code: 1}
	}
	slices.Sort(wanted)
	return wanted, nil
}

// LogDirs asks one broker, and keeps the partitions of the wanted topics.
func logDirsOf(ctx context.Context, a *client.Admin, broker int32, topics []string) ([]oneDir, error) {
	resp, err := client.CallBroker[*kmsg.DescribeLogDirsResponse](ctx, a, "describeLogDirs", broker, kmsg.NewPtrDescribeLogDirsRequest())
	if err != nil {
		return nil, err
	}
	if e := javacompat.BrokerError(resp.ErrorCode, nil); e != nil {
		return nil, e
	}
	dirs := []oneDir{}
	for _, d := range resp.Dirs {
		one := oneDir{Partitions: []dirPartition{}, LogDir: d.Dir}
		if e := kerr.TypedErrorForCode(d.ErrorCode); e != nil {
			class := javacompat.ErrorClass(e)
			one.Error = &class
		}
		for _, t := range d.Topics {
			if topics != nil && !slices.Contains(topics, t.Topic) {
				continue
			}
			for _, p := range t.Partitions {
				one.Partitions = append(one.Partitions, dirPartition{javacompat.PartitionName(t.Topic, p.Partition), p.Size, p.OffsetLag, p.IsFuture})
			}
		}
		dirs = append(dirs, one)
	}
	return dirs, nil
}
