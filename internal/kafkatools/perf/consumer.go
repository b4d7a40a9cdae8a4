package perf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

var consumerPerfPurpose = jopt.Purpose{
	Help:        "Read records and report the throughput.",
	NoArguments: "This tool is used to verify the consumer performance.",
}

func consumerPerfParser() *jopt.Parser {
	return jopt.New(append(readPerfOptions(),
		toolclient.ServerOption("Required."),
		jopt.Option{Name: "topic", Arg: jopt.RequiredArg, ArgName: "topic", Help: "The topic to read."},
		jopt.Option{Name: "include", Arg: jopt.RequiredArg, ArgName: "regex",
			Help: "Read every topic whose whole name matches this regular expression."},
		jopt.Option{Name: "group", Arg: jopt.RequiredArg, ArgName: "gid",
			Help: "Join this group and read from its offsets. By default, read all partitions without a group."},
		jopt.Option{Name: "fetch-size", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "size", Default: "1048576",
			Help: "Bytes to fetch from one partition at a time (max.partition.fetch.bytes)."},
		jopt.Option{Name: "from-latest",
			Help: "Read only new records where there is no committed offset. By default, start at the oldest."},
	)...)
}

// Consumer is kafka-consumer-perf-test.
func Consumer(env command.Env, args []string) int {
	ctx := context.Background()
	set, err := parseConsumerPerf(env, args)
	if err == nil {
		err = consumerPerf(ctx, env, set)
	}
	return jopt.Exit(env, err)
}

func parseConsumerPerf(env command.Env, args []string) (*jopt.OptionSet, error) {
	return parseReadPerf(env, args, consumerPerfParser(), consumerPerfPurpose, func(set *jopt.OptionSet) error {
		if err := set.OneOf("include", "topic"); err != nil {
			return err
		}
		if err := set.OneOf("messages", "num-records"); err != nil {
			return err
		}
		return set.Require("bootstrap-server")
	})
}

// consumerPerfRun is the options and progress of one run. It runs on its caller's goroutine.
type consumerPerfRun struct {
	env      command.Env
	set      *jopt.OptionSet
	want     int64
	timeout  time.Duration
	interval time.Duration
	detailed bool
	format   func(time.Time) string
	group    string // "": none is joined

	start          time.Time
	assigned       atomic.Int64 // nanoseconds from the start to the first partition; franz-go's goroutine sets it
	records, bytes int64
	// These are the values at the last progress line.
	reported                     time.Time
	reportedRecords, reportedLen int64
}

const mebibyte = 1 << 20

func consumerPerf(ctx context.Context, env command.Env, set *jopt.OptionSet) error {
	props, err := consumerPerfProps(set)
	if err != nil {
		return err
	}
	r := &consumerPerfRun{env: env, set: set, detailed: set.Has("show-detailed-stats")}
	if !set.Has("hide-header") {
		first := "start.time, end.time"
		if r.detailed {
			first = "time, threadId"
		}
		fmt.Fprintln(env.Stdout, first+", data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec")
	}
	if err := r.readNumbers(); err != nil {
		return err
	}
	config, err := props.ConsumerConfig(toolclient.ConsumerLog(env), "perf-consumer-client")
	if err != nil {
		return err
	}
	perPoll, err := props.AtLeast("max.poll.records", 32, client.MaxPollRecords, 1)
	if err != nil {
		return err
	}
	opts, err := r.consumerOptions(props, config)
	if err != nil {
		return err
	}
	r.start = time.Now()
	r.reported = r.start
	consumer, err := config.NewConsumer(opts...)
	if err != nil {
		return javacompat.Throw(javacompat.KafkaException, "Failed to construct kafka consumer").CausedBy(err)
	}
	err = client.CheckLogin(ctx, consumer.Client)
	if err == nil {
		err = r.read(ctx, consumer, wholePolls(r.want, perPoll))
	}
	consumer.Close() // a member commits what it has marked
	if err != nil {
		return err
	}
	if !r.detailed {
		r.printTotal(time.Now())
	}
	if set.Has("print-metrics") {
		r.printMetrics(props["client.id"])
	}
	return nil
}

// consumerPerfProps are the consumer's properties: those of the file, of --command-property, and the tool's own.
func consumerPerfProps(set *jopt.OptionSet) (client.Properties, error) {
	props := client.Properties{}
	for _, option := range []string{"consumer.config", "command-config"} {
		path, ok, err := set.Text(option)
		if err != nil {
			return nil, err
		}
		if ok {
			if props, err = toolclient.LoadProperties(path); err != nil {
				return nil, err
			}
		}
	}
	props.AddPairs(set.All("command-property"))
	if props["client.id"] == "" {
		props["client.id"] = "perf-consumer-client"
	}
	for option, key := range map[string]string{"bootstrap-server": "bootstrap.servers", "fetch-size": "max.partition.fetch.bytes", "socket-buffer-size": "receive.buffer.bytes"} {
		if option == "socket-buffer-size" && !set.Has(option) {
			continue // the option's default is smaller than the kernel's size: see netDialer
		}
		text, _, err := set.Text(option)
		if err != nil {
			return nil, err
		}
		props[key] = text
	}
	props["auto.offset.reset"] = "earliest"
	if set.Has("from-latest") {
		props["auto.offset.reset"] = "latest"
	}
	return props, nil
}

// consumerOptions say what to read: one topic or all that match, alone or in a group.
func (r *consumerPerfRun) consumerOptions(props client.Properties, config *client.ConsumerConfig) ([]kgo.Opt, error) {
	checksCRCs, err := props.Bool("check.crcs", true)
	if err != nil {
		return nil, err
	}
	opts, err := consumerPerfTopics(r.set)
	if err != nil {
		return nil, err
	}
	opts = append(opts, kgo.ConsumeStartOffset(config.Reset), kgo.ConsumeResetOffset(config.Reset))
	opts = append(opts, kgo.KeepControlRecords()) // so that a commit passes the marker that ends a transaction
	if !checksCRCs {
		opts = append(opts, kgo.DisableFetchCRCValidation())
	}
	// A group is joined only if the user names one. An invented group would be left behind on the broker.
	if !r.set.Has("group") {
		return opts, nil
	}
	if r.group, _, err = r.set.Text("group"); err != nil {
		return nil, err
	}
	noteAssignment := kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
		if len(partitions) > 0 {
			r.assigned.CompareAndSwap(0, int64(time.Since(r.start)))
		}
	})
	return append(append(opts, config.GroupOptions(r.group)...), noteAssignment), nil
}

// joined is the time from the start to the group's first assignment, or 0.
func (r *consumerPerfRun) joined() time.Duration { return time.Duration(r.assigned.Load()) }

func consumerPerfTopics(set *jopt.OptionSet) ([]kgo.Opt, error) {
	topic, ok, err := set.Text("topic")
	if err != nil || ok {
		return []kgo.Opt{kgo.ConsumeTopics(topic)}, err
	}
	pattern, _, err := set.Text("include")
	if err != nil {
		return nil, err
	}
	include, err := javacompat.CompilePattern(pattern)
	if err != nil {
		return nil, javacompat.Throw("java.util.regex.PatternSyntaxException", err.Error())
	}
	return []kgo.Opt{
		kgo.ConsumeRegex(), kgo.ConsumeTopics(include.String()),
		kgo.ConsumeExcludeTopics("^__consumer_offsets$", "^__transaction_state$", "^__share_group_state$"),
	}, nil
}

func (r *consumerPerfRun) readNumbers() error {
	option := "num-records"
	if r.set.Has("messages") {
		option = "messages"
	}
	var err error
	if r.want, _, err = r.set.Number(option); err != nil {
		return err
	}
	timeout, _, err := r.set.Number("timeout")
	if err != nil {
		return err
	}
	interval, _, err := r.set.Number("reporting-interval")
	if err != nil {
		return err
	}
	if interval <= 0 {
		return javacompat.Throw(javacompat.IllegalArgument, "Reporting interval must be greater than 0.")
	}
	r.timeout, r.interval = time.Duration(min(timeout, client.MaxMillis))*time.Millisecond, time.Duration(min(interval, client.MaxMillis))*time.Millisecond
	pattern, _, err := r.set.Text("date-format")
	if err != nil {
		return err
	}
	r.format, err = javacompat.DateFormat(pattern)
	return err
}

// wholePolls rounds a number of records up to a multiple of max.poll.records, because Java looks at its count after each poll.
func wholePolls(want, perPoll int64) int64 {
	if over := want % perPoll; over > 0 {
		return want + min(perPoll-over, math.MaxInt64-want)
	}
	return want
}

// read reads until it has enough records or times out. It counts no more than most.
func (r *consumerPerfRun) read(ctx context.Context, consumer *client.Consumer, most int64) error {
	last := r.start
	for r.records < r.want && time.Since(last) <= r.timeout {
		poll, cancel := context.WithTimeout(ctx, min(r.timeout-time.Since(last), r.interval)+time.Millisecond)
		fetches := consumer.PollRecords(poll, int(min(most-r.records, math.MaxInt32)))
		cancel()
		if err := cmp.Or(client.FetchFatal(r.group, fetches), unreadableBatch(fetches)); err != nil {
			return err
		}
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if len(p.Records) == 0 {
				return
			}
			for _, rec := range p.Records {
				if !rec.Attrs.IsControl() {
					r.bytes += int64(len(rec.Key) + len(rec.Value))
					r.records++
				}
			}
			consumer.MarkCommitRecords(p.Records[len(p.Records)-1])
			last = time.Now()
		})
		if now := time.Now(); r.detailed && now.Sub(r.reported) >= r.interval {
			r.printProgress(now)
		}
	}
	r.warn()
	return nil
}

// unreadableBatch returns the error of Java's consumer if franz-go could not decode a partition's batch.
func unreadableBatch(fetches kgo.Fetches) error {
	for _, failed := range fetches.Errors() {
		_, fromBroker := errors.AsType[*kerr.Error](failed.Err)
		_, truncated := errors.AsType[*kgo.ErrDataLoss](failed.Err) // franz-go has moved back, and reads on
		if failed.Topic == "" || fromBroker || truncated || client.MayPass(failed.Err) {
			continue
		}
		return javacompat.Throw(javacompat.KafkaException, fmt.Sprintf("Received exception when fetching the next record from %s-%d. "+
			"If needed, please seek past the record to continue consumption.", failed.Topic, failed.Partition)).CausedBy(failed.Err)
	}
	return nil
}

// warn prints a warning if fewer records were read than wanted.
func (r *consumerPerfRun) warn() {
	if r.records < r.want {
		fmt.Fprintf(r.env.Stdout, "WARNING: Exiting before consuming the expected number of records: timeout (%d ms) exceeded. You can use the --timeout option to increase the timeout.\n", r.timeout.Milliseconds())
	}
}

// javaFixed is %.4f of Java, for which 0/0 is NaN and 1/0 Infinity.
func javaFixed(f float64) string {
	if math.IsInf(f, 0) {
		return strings.TrimPrefix(strconv.FormatFloat(f, 'f', 4, 64), "+") + "inity"
	}
	return strconv.FormatFloat(f, 'f', 4, 64)
}

func (r *consumerPerfRun) printTotal(end time.Time) {
	mb := float64(r.bytes) / mebibyte
	elapsed := float64(end.Sub(r.start).Milliseconds()) / 1000
	fetch := end.Sub(r.start).Milliseconds() - r.joined().Milliseconds()
	seconds := float64(fetch) / 1000
	fmt.Fprintf(r.env.Stdout, "%s, %s, %s, %s, %d, %s, %d, %d, %s, %s\n", r.format(r.start), r.format(end), javaFixed(mb), javaFixed(mb/elapsed), r.records,
		javaFixed(float64(r.records)/elapsed), r.joined().Milliseconds(), fetch, javaFixed(mb/seconds),
		javaFixed(float64(r.records)/seconds))
}

// printProgress prints the rates since the last progress line.
func (r *consumerPerfRun) printProgress(now time.Time) {
	elapsed := float64(now.Sub(r.reported).Milliseconds())
	mb, recent := float64(r.bytes)/mebibyte, float64(r.bytes-r.reportedLen)/mebibyte
	count := float64(r.records - r.reportedRecords)
	joined := int64(0)
	if r.reportedRecords == 0 {
		joined = r.joined().Milliseconds()
	}
	fetch := now.Sub(r.reported).Milliseconds() - joined
	perFetch := func(n float64) float64 {
		if fetch <= 0 {
			return 0
		}
		return 1000 * n / float64(fetch)
	}
	fmt.Fprintf(r.env.Stdout, "%s, 0, %s, %s, %d, %s, %d, %d, %s, %s\n", r.format(now), javaFixed(mb), javaFixed(1000*recent/elapsed), r.records,
		javaFixed(1000*count/elapsed), joined, fetch, javaFixed(perFetch(recent)), javaFixed(perFetch(count)))
	r.reported, r.reportedRecords, r.reportedLen = now, r.records, r.bytes
}

// printMetrics prints the subset of Java's metrics that is measured here, in Java's format.
func (r *consumerPerfRun) printMetrics(clientID string) {
	printReadMetrics(r.env.Stdout, "consumer-fetch-manager-metrics", clientID, r.start, r.records, r.bytes)
}
