package perf

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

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
	topic    string         // to read; "" with include
	include  *regexp.Regexp // topics to read
	create   bool           // brokers may create the topic
	perPoll  int64          // max.poll.records: Java checks its count after each poll
	crcs     bool           // verify checksums
	// committed skips the records of open and aborted transactions.
	committed bool

	start          time.Time
	joined         time.Duration // from the start to the first partition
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
	if r.perPoll, err = props.AtLeast("max.poll.records", 32, 500, 1); err != nil {
		return err
	}
	if r.crcs, err = props.Bool("check.crcs", true); err != nil {
		return err
	}
	r.create, r.committed = config.AutoCreate, props["isolation.level"] == "read_committed"
	if r.topic, r.include, err = consumerPerfTopics(set); err != nil {
		return err
	}
	// A group is joined only if the user names one. An invented group would be left behind on the broker.
	opts := config.Options
	var member *perfMember
	if set.Has("group") {
		group, _, err := set.Text("group")
		if err != nil {
			return err
		}
		member = newPerfMember(group, config)
		opts = append(opts, member.options(r.topic, r.include)...)
	}
	r.start = time.Now()
	r.reported = r.start
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		return javacompat.Throw(javacompat.KafkaException, "Failed to construct kafka consumer").CausedBy(err)
	}
	if e := client.CheckLogin(ctx, cl); e != nil {
		cl.Close()
		return e
	}
	if member == nil {
		err = r.read(ctx, cl, nil)
		cl.Close()
	} else {
		member.watch(ctx, cl)
		err = r.read(ctx, cl, member)
		member.close(ctx)
	}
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

// consumerPerfTopics are the topics to read: one, or all that match.
func consumerPerfTopics(set *jopt.OptionSet) (topic string, include *regexp.Regexp, err error) {
	topic, ok, err := set.Text("topic")
	if err != nil || ok {
		return topic, nil, err
	}
	pattern, _, err := set.Text("include")
	if err != nil {
		return "", nil, err
	}
	if include, err = javacompat.CompilePattern(pattern); err != nil {
		return "", nil, javacompat.Throw("java.util.regex.PatternSyntaxException", err.Error())
	}
	return "", include, nil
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

// read reads until it has enough records or times out. It reads all partitions, or those that the group assigns.
func (r *consumerPerfRun) read(ctx context.Context, cl *kgo.Client, member *perfMember) error {
	reader := newPerfReader(cl, r.create, r.set.Has("from-latest"), r.committed)
	reader.topic, reader.include = r.topic, r.include
	var changes chan perfChange
	var failed chan error
	if member != nil {
		reader.own(nil, nil) // nothing is assigned yet
		changes, failed = member.changes, member.failed
	}
	count := newPerfCount(r.want, r.perPoll, r.crcs)
	last := r.start
	take := func(fetched *perfFetched) error {
		next, err := count.add(fetched)
		last = time.Now()
		r.records, r.bytes = count.records, count.bytes
		if member != nil {
			member.reached(ctx, fetched.TopicPartition, next)
		}
		return err
	}
	reading := reader.start(ctx)
	defer func() { reading.stop() }()
	for r.records < r.want && time.Since(last) <= r.timeout {
		idle := time.NewTimer(min(r.timeout-time.Since(last), r.interval) + time.Millisecond)
		var err error
		select {
		case fetched := <-reading.out:
			err = take(&fetched)
		case <-reading.ended:
			err = reading.err
		case err = <-failed:
		case change := <-changes:
			reading.stop()
			if len(reading.out) > 0 {
				fetched := <-reading.out
				err = take(&fetched)
			}
			if r.joined == 0 && len(change.gained) > 0 {
				r.joined = time.Since(r.start)
			}
			member.apply(ctx, change, reader)
			reading = reader.start(ctx)
		case <-idle.C:
		}
		idle.Stop()
		if err != nil {
			return err
		}
		if now := time.Now(); r.detailed && now.Sub(r.reported) >= r.interval {
			r.printProgress(now)
		}
	}
	r.warn()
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
	fetch := end.Sub(r.start).Milliseconds() - r.joined.Milliseconds()
	seconds := float64(fetch) / 1000
	fmt.Fprintf(r.env.Stdout, "%s, %s, %s, %s, %d, %s, %d, %d, %s, %s\n", r.format(r.start), r.format(end), javaFixed(mb), javaFixed(mb/elapsed), r.records,
		javaFixed(float64(r.records)/elapsed), r.joined.Milliseconds(), fetch, javaFixed(mb/seconds), javaFixed(float64(r.records)/seconds))
}

// printProgress prints the rates since the last progress line.
func (r *consumerPerfRun) printProgress(now time.Time) {
	elapsed := float64(now.Sub(r.reported).Milliseconds())
	mb, recent := float64(r.bytes)/mebibyte, float64(r.bytes-r.reportedLen)/mebibyte
	count := float64(r.records - r.reportedRecords)
	joined := int64(0)
	if r.reportedRecords == 0 {
		joined = r.joined.Milliseconds()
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
