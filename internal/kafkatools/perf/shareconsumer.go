package perf

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

var sharePerfPurpose = jopt.Purpose{
	Help:        "Read records in a share group and report the throughput.",
	NoArguments: "This tool is used to verify the share consumer performance.",
}

func sharePerfParser() *jopt.Parser {
	return jopt.New(append(readPerfOptions(),
		toolclient.ServerOption("Required."),
		jopt.Option{Name: "topic", Arg: jopt.RequiredArg, ArgName: "topic", Help: "The topic to read. Required."},
		jopt.Option{Name: "group", Arg: jopt.RequiredArg, ArgName: "gid", Default: "perf-share-consumer",
			Help: "The share group to join."},
		jopt.Option{Name: "fetch-size", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "size", Default: "1048576",
			Help: "Bytes to ask for in one fetch (fetch.max.bytes)."},
		jopt.Option{Name: "threads", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "count", Default: "1",
			Help: "How many members read at the same time."},
		jopt.Option{Name: "show-consumer-stats", Help: "Also print a result for each member."},
	)...)
}

// ShareConsumer is kafka-share-consumer-perf-test.
func ShareConsumer(env command.Env, args []string) int {
	ctx := context.Background()
	set, err := parseSharePerf(env, args)
	if err == nil {
		err = sharePerf(ctx, env, set)
	}
	return jopt.Exit(env, err)
}

func parseSharePerf(env command.Env, args []string) (*jopt.OptionSet, error) {
	return parseReadPerf(env, args, sharePerfParser(), sharePerfPurpose, func(set *jopt.OptionSet) error {
		if err := set.Require("topic", "bootstrap-server"); err != nil {
			return err
		}
		return set.OneOf("messages", "num-records")
	})
}

// A sharePerfRun is one run of several members of a share group.
type sharePerfRun struct {
	env      command.Env
	set      *jopt.OptionSet
	props    client.Properties
	topic    string
	group    string
	want     int64
	timeout  time.Duration // between records of a member
	interval time.Duration // between lines of progress
	format   func(time.Time) string

	mu           sync.Mutex   // guards the output of members
	count, bytes atomic.Int64 // of all members
	start        time.Time
	members      []*sharePerfMember
}

// A sharePerfMember is one member of the run. It belongs to its own goroutine until the run has waited for that.
type sharePerfMember struct {
	*sharePerfRun
	number       int // from 1
	clientID     string
	cl           *client.Consumer
	count, bytes int64
	err          error
}

func sharePerf(ctx context.Context, env command.Env, set *jopt.OptionSet) error {
	if !set.Has("hide-header") {
		fmt.Fprintln(env.Stdout, "start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, data.consumed.in.nMsg, fetch.time.ms")
	}
	r := &sharePerfRun{env: env, set: set}
	threads, err := r.read()
	if err != nil {
		return err
	}
	if threads < 1 {
		return javacompat.Throw(javacompat.IllegalArgument, "")
	}
	defer r.close()
	for i := range int(threads) {
		if err := r.join(i+1, threads > 1); err != nil {
			return err
		}
	}
	r.start = time.Now()
	var members sync.WaitGroup
	for _, m := range r.members {
		members.Go(func() { m.consume(ctx) })
	}
	members.Wait()
	end := time.Now()
	for _, m := range r.members {
		if m.err != nil {
			return m.err
		}
		if set.Has("show-consumer-stats") {
			fmt.Fprintf(env.Stdout, "Share consumer %d having client id %s consumption metrics- %s\n", m.number, m.clientID, r.row(r.start, end, m.count, m.bytes, m.count, m.bytes))
		}
	}
	r.close()
	fmt.Fprintln(env.Stdout, r.row(r.start, time.Now(), r.count.Load(), r.bytes.Load(), r.count.Load(), r.bytes.Load()))
	if set.Has("print-metrics") {
		for _, m := range r.members {
			printReadMetrics(env.Stdout, "consumer-share-fetch-manager-metrics", m.clientID, r.start, m.count, m.bytes)
		}
	}
	return nil
}

// read reads the options.
func (r *sharePerfRun) read() (threads int64, err error) {
	file := "command-config"
	if r.set.Has("consumer.config") {
		file = "consumer.config"
	}
	if r.props, err = toolclient.PropertiesFromFlag(r.set, file); err != nil {
		return 0, err
	}
	r.props.AddPairs(r.set.All("command-property"))
	if r.props["client.id"] == "" {
		r.props["client.id"] = "perf-share-consumer-client"
	}
	for _, option := range []struct {
		name string
		to   *string
	}{{"topic", &r.topic}, {"group", &r.group}} {
		if *option.to, _, err = r.set.Text(option.name); err != nil {
			return 0, err
		}
	}
	for option, key := range map[string]string{"bootstrap-server": "bootstrap.servers", "fetch-size": "fetch.max.bytes", "socket-buffer-size": "receive.buffer.bytes"} {
		if option == "socket-buffer-size" && !r.set.Has(option) {
			continue // the option's default is smaller than the kernel's size
		}
		if r.props[key], _, err = r.set.Text(option); err != nil {
			return 0, err
		}
	}
	delete(r.props, "auto.offset.reset") // a config of the group, not of a member
	want := "num-records"
	if r.set.Has("messages") {
		want = "messages"
	}
	var timeout, interval int64
	for _, option := range []struct {
		name string
		to   *int64
	}{{want, &r.want}, {"threads", &threads}, {"timeout", &timeout}, {"reporting-interval", &interval}} {
		if *option.to, _, err = r.set.Number(option.name); err != nil {
			return 0, err
		}
	}
	r.timeout, r.interval = time.Duration(min(timeout, client.MaxMillis))*time.Millisecond, time.Duration(min(interval, client.MaxMillis))*time.Millisecond
	pattern, _, err := r.set.Text("date-format")
	if err != nil {
		return 0, err
	}
	r.format, err = javacompat.DateFormat(pattern)
	return threads, err
}

// join creates a member.
func (r *sharePerfRun) join(number int, several bool) error {
	m := &sharePerfMember{sharePerfRun: r, number: number, clientID: r.props["client.id"]}
	if several {
		m.clientID += fmt.Sprintf("-%d", number)
	}
	props := client.Properties{}
	for key, value := range r.props {
		props[key] = value
	}
	props["client.id"] = m.clientID
	config, err := props.ConsumerConfig(toolclient.ShareConsumerLog(r.env, m.group), m.clientID)
	if err != nil {
		return err
	}
	if m.cl, err = config.NewShareConsumer(r.group, r.topic); err != nil {
		return javacompat.Throw(javacompat.KafkaException, "Failed to construct Kafka share consumer").CausedBy(err)
	}
	r.members = append(r.members, m)
	return nil
}

// close makes each member leave the group, once.
func (r *sharePerfRun) close() {
	var leaving sync.WaitGroup
	for _, m := range r.members {
		if m.cl != nil {
			leaving.Go(m.cl.Close)
		}
	}
	leaving.Wait()
	for _, m := range r.members {
		m.cl = nil
	}
}

// consume reads until all members together have enough records, or it times out.
func (m *sharePerfMember) consume(ctx context.Context) {
	if e := client.CheckLogin(ctx, m.cl.Client); e != nil {
		m.err = e
		return
	}
	last := time.Now()
	reported, reportedCount, reportedBytes := last, int64(0), int64(0)
	for m.sharePerfRun.count.Load() < m.want && time.Since(last) <= m.timeout {
		ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		fetches := m.cl.PollRecords(ctx, client.MaxPollRecords)
		cancel()
		if e := m.cl.ShareFetchFatal(fetches, m.group); e != nil {
			m.err = e
			return
		}
		var n, size int64
		for r := range fetches.RecordsAll() {
			n++
			size += int64(len(r.Key) + len(r.Value))
		}
		if n == 0 {
			continue
		}
		last = time.Now()
		m.cl.MarkAcks(kgo.AckAccept)
		m.count += n
		m.bytes += size
		m.sharePerfRun.count.Add(n)
		m.sharePerfRun.bytes.Add(size)
		if m.set.Has("show-detailed-stats") && last.Sub(reported) >= m.interval {
			m.say("%s for share consumer %d\n", m.row(reported, last, m.count, m.bytes, m.count-reportedCount, m.bytes-reportedBytes), m.number)
			reported, reportedCount, reportedBytes = last, m.count, m.bytes
		}
	}
	if m.sharePerfRun.count.Load() < m.want {
		m.say("WARNING: Exiting before consuming the expected number of records: timeout (%d ms) exceeded. You can use the --timeout option to increase the timeout.\n", m.timeout.Milliseconds())
	}
}

func (r *sharePerfRun) say(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.env.Stdout, format, args...)
}

// row formats the rates between start and end. recent is the records of that interval, and count is the total.
func (r *sharePerfRun) row(start, end time.Time, count, bytes, recent, recentBytes int64) string {
	elapsed := end.UnixMilli() - start.UnixMilli()
	seconds := float64(elapsed) / 1000
	return fmt.Sprintf("%s, %s, %s, %s, %s, %d, %d", r.format(start), r.format(end), javaFixed(float64(bytes)/mebibyte), javaFixed(float64(recentBytes)/mebibyte/seconds),
		javaFixed(float64(recent)/seconds), count, elapsed)
}
