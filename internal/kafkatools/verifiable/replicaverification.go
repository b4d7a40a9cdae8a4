package verifiable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
	"github.com/quire-log/quire/internal/record"
)

const (
	replicaVerificationLogger = "org.apache.kafka.tools.ReplicaVerificationTool"
	// debuggingReplica is the replica id with which a client may fetch from followers.
	debuggingReplica = -2
)

var replicaVerificationPurpose = jopt.Purpose{
	Help:        "Keep comparing the replicas of partitions, and report where they differ.",
	NoArguments: "Validate that all replicas for a set of topics have the same data.",
}

func replicaVerificationParser() *jopt.Parser {
	return jopt.New(
		jopt.Option{Name: "broker-list", Arg: jopt.RequiredArg, ArgName: "host:port",
			Help: toolclient.ServerHelp + " Required."},
		jopt.Option{Name: "fetch-size", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "bytes", Default: "1048576",
			Help: "Bytes to fetch from one partition at a time."},
		jopt.Option{Name: "max-wait-ms", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "ms", Default: "1000",
			Help: "Milliseconds that a fetch waits for new records."},
		jopt.Option{Name: "topics-include", Arg: jopt.RequiredArg, ArgName: "regex", Default: ".*",
			Help: "Compare the topics that match this regular expression."},
		jopt.Option{Name: "time", Arg: jopt.RequiredArg, Type: "Long", ArgName: "time", Default: "-1",
			Help: "Where to start: a time in milliseconds since 1970, -1 for the end or -2 for the start."},
		jopt.Option{Name: "report-interval-ms", Arg: jopt.RequiredArg, Type: "Long", ArgName: "ms", Default: "30000",
			Help: "Milliseconds between reports of the largest lag."},
	)
}

// ReplicaVerification is kafka-replica-verification.
func ReplicaVerification(env command.Env, args []string) int {
	ctx := context.Background()
	javacompat.LogLine(env.Stderr, "WARN", "This tool is deprecated and may be removed in a future major release.", replicaVerificationLogger, nil)
	return jopt.Exit(env, replicaVerification(ctx, env, args))
}

// replicaCheck compares the replicas of partitions, up to the offset that all of them have reached.
type replicaCheck struct {
	include   *regexp.Regexp
	env       command.Env
	admin     *client.Admin
	wait      int32
	fetchSize int32
	every     time.Duration
	parts     []*replicaPart // by topic and partition
}

// A replicaPart is a partition and how far its replicas were compared.
type replicaPart struct {
	client.TopicPartition
	id       [16]byte
	leader   int32
	replicas []int32
	offset   int64
	highest  int64 // the highest high watermark of any replica
}

func replicaVerification(ctx context.Context, env command.Env, args []string) error {
	parser := replicaVerificationParser()
	if len(args) == 0 {
		return parser.Usage("%s", replicaVerificationPurpose.NoArguments)
	}
	set, err := parser.ParseCommand(env, args, replicaVerificationPurpose)
	if err != nil {
		return err
	}
	if err := set.Require("broker-list"); err != nil {
		return err
	}
	servers, _, err := set.Text("broker-list")
	if err != nil {
		return err
	}
	if err := toolclient.CheckServers(parser, servers); err != nil {
		return err
	}
	pattern, _, err := set.Text("topics-include")
	if err != nil {
		return err
	}
	include, err := javacompat.CompilePattern(pattern)
	if err != nil {
		return javacompat.Throw("java.util.regex.PatternSyntaxException", err.Error())
	}
	var fetchSize, wait, when, every int64
	for option, to := range map[string]*int64{"fetch-size": &fetchSize, "max-wait-ms": &wait, "time": &when, "report-interval-ms": &every} {
		if *to, _, err = set.Number(option); err != nil {
			return err
		}
	}
	connection := client.Properties{"bootstrap.servers": servers, "client.id": "ReplicaVerificationTool"}
	a, err := client.NewAdmin(toolclient.AdminLog(env), connection, "ReplicaVerificationTool")
	if err != nil {
		return err
	}
	defer a.Close()
	c := &replicaCheck{env: env, admin: a, wait: int32(wait), fetchSize: int32(fetchSize), every: time.Duration(min(every, client.MaxMillis)) * time.Millisecond}
	answer, err := a.Metadata(ctx, "listTopics", nil)
	if err != nil {
		return err
	}
	c.include = include
	c.track(answer)
	if len(c.parts) == 0 {
		javacompat.LogLine(env.Stderr, "ERROR", "No topics found. [topics-include] if specified, is either filtering out all topics or there is no topic.", replicaVerificationLogger, nil)
		return &command.ExitError{Code: 1}
	}
	if err := c.begin(ctx, c.parts, when); err != nil {
		return err
	}
	signals := env.Signals()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- c.run(ctx) }()
	select {
	case err := <-done:
		return err
	case sig := <-signals:
		cancel()
		<-done
		return &command.ExitError{Code: command.SignalCode(sig)}
	}
}

// track makes c.parts the matching partitions in meta, and returns those that are new or belong to a recreated topic.
func (c *replicaCheck) track(meta *kmsg.MetadataResponse) (added []*replicaPart) {
	old := map[client.TopicPartition]*replicaPart{}
	for _, p := range c.parts {
		old[p.TopicPartition] = p
	}
	c.parts = nil
	for _, t := range meta.Topics {
		if t.Topic == nil || !c.include.MatchString(*t.Topic) {
			continue
		}
		for _, p := range t.Partitions {
			name := client.TopicPartition{Topic: *t.Topic, Partition: p.Partition}
			part := old[name]
			if part == nil || part.id != t.TopicID {
				part = &replicaPart{TopicPartition: name, id: t.TopicID}
				added = append(added, part)
			}
			part.leader, part.replicas = p.Leader, p.Replicas
			c.parts = append(c.parts, part)
		}
	}
	slices.SortFunc(c.parts, func(a, b *replicaPart) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return added
}

// refresh follows deleted and recreated topics. After an error nothing has changed.
func (c *replicaCheck) refresh(ctx context.Context) error {
	meta, err := client.NewMetadataRequest(nil).RequestWith(ctx, c.admin.Client)
	if err != nil {
		return err
	}
	before := c.parts
	if added := c.track(meta); len(added) > 0 {
		if err := c.begin(ctx, added, client.OffsetSpecs["earliest"]); err != nil {
			c.parts = before
			return javacompat.AsException(err)
		}
	}
	return nil
}

// begin asks the leaders where to begin.
func (c *replicaCheck) begin(ctx context.Context, parts []*replicaPart, when int64) error {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	for _, p := range parts {
		topic, part := kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
		topic.Topic, part.Partition, part.Timestamp = p.Topic, p.Partition, when
		topic.Partitions = append(topic.Partitions, part)
		req.Topics = append(req.Topics, topic)
	}
	answer, err := client.Call[*kmsg.ListOffsetsResponse](ctx, c.admin, "listOffsets", req)
	if err != nil {
		return err
	}
	for _, t := range answer.Topics {
		for _, got := range t.Partitions {
			if err := javacompat.BrokerError(got.ErrorCode, nil); err != nil {
				return err
			}
			for _, p := range c.parts {
				if p.Topic == t.Topic && p.Partition == got.Partition {
					p.offset = max(got.Offset, 0) // the offset is -1 for a time after the last record
				}
			}
		}
	}
	return nil
}

func (c *replicaCheck) print(format string, args ...any) {
	fmt.Fprintf(c.env.Stdout, "%s: %s\n", time.Now().Format("2006-01-02 15:04:05,000"), fmt.Sprintf(format, args...))
}

// run compares until replicas differ or ctx ends.
func (c *replicaCheck) run(ctx context.Context) error {
	c.print("verification process is started")
	for reported, refreshed := time.Now(), time.Now(); ctx.Err() == nil; {
		held := c.fetch(ctx)
		if ctx.Err() != nil {
			return nil
		}
		quiet := true
		for _, p := range c.parts {
			before := p.offset
			if !c.compare(p, held) {
				return &command.ExitError{Code: 1}
			}
			quiet = quiet && p.offset == before
		}
		if time.Since(refreshed) > min(c.every, 5*time.Second) {
			if err := c.refresh(ctx); err != nil && ctx.Err() == nil {
				javacompat.LogLine(c.env.Stderr, "WARN", "Cannot refresh metadata: "+err.Error(), replicaVerificationLogger, nil)
			}
			refreshed = time.Now()
		}
		if time.Since(reported) > c.every && len(c.parts) > 0 {
			most := slices.MaxFunc(c.parts, func(a, b *replicaPart) int { return int(a.highest - a.offset - (b.highest - b.offset)) })
			c.print("max lag is %d for partition %s-%d at offset %d among %d partitions", most.highest-most.offset, most.Topic, most.Partition, most.offset, len(c.parts))
			reported = time.Now()
		}
		if quiet {
			timing.Sleep(ctx, 100*time.Millisecond) // a broker that is down, or behind, answers at once
		}
	}
	return nil
}

// replicaBytes is what one replica holds from an offset on.
type replicaBytes struct {
	broker, partition int32
	id                [16]byte
	topic             string
	high              int64
	entries           []record.Entry
}

// fetch fetches from every broker the partitions of which it has a replica. Failed fetches are left out.
func (c *replicaCheck) fetch(ctx context.Context) []replicaBytes {
	requests := map[int32]*kmsg.FetchRequest{}
	for _, p := range c.parts {
		for _, broker := range p.replicas {
			req := requests[broker]
			if req == nil {
				req = kmsg.NewPtrFetchRequest()
				req.ReplicaID, req.ReplicaState.ID = debuggingReplica, debuggingReplica
				req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = c.wait, 1, 1<<31-1, -1
				requests[broker] = req
			}
			topic, part := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
			topic.Topic, topic.TopicID = p.Topic, p.id
			part.Partition, part.FetchOffset, part.PartitionMaxBytes = p.Partition, p.offset, c.fetchSize
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.Topic {
				req.Topics = append(req.Topics, topic)
			}
			last := &req.Topics[len(req.Topics)-1]
			last.Partitions = append(last.Partitions, part)
		}
	}
	var all sync.WaitGroup
	var mu sync.Mutex // guards held
	var held []replicaBytes
	for broker, req := range requests {
		all.Go(func() {
			resp, err := c.admin.Client.Broker(int(broker)).RetriableRequest(ctx, req)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for _, t := range resp.(*kmsg.FetchResponse).Topics {
				for _, got := range t.Partitions {
					entries, err := splitEntries(got.RecordBatches)
					if kerr.ErrorForCode(got.ErrorCode) == nil && err == nil {
						held = append(held, replicaBytes{broker, got.Partition, t.TopicID, t.Topic, got.HighWatermark, entries})
					}
				}
			}
		})
	}
	all.Wait()
	return held
}

// compare advances over the batches that all replicas of p have below their high watermarks. It returns false if their offsets differ,
// and prints any other difference.
func (c *replicaCheck) compare(p *replicaPart, held []replicaBytes) bool {
	var replicas []replicaBytes
	for _, r := range held {
		sameName := r.topic != "" && r.topic == p.Topic
		if r.partition == p.Partition && (r.id == p.id || sameName) {
			replicas = append(replicas, r)
			p.highest = max(p.highest, r.high)
		}
	}
	if len(replicas) < len(p.replicas) || len(replicas) == 0 {
		return true
	}
	slices.SortFunc(replicas, func(a, b replicaBytes) int { return int(a.broker - b.broker) })
	for i := 0; ; i++ {
		for _, r := range replicas {
			if i >= len(r.entries) || int64(r.entries[i].LastOffset()) >= r.high {
				return true
			}
		}
		first := replicas[0].entries[i]
		for _, r := range replicas[1:] {
			e := r.entries[i]
			if e.LastOffset() != first.LastOffset() {
				c.print("partition %s-%d: replica %d's offset %d doesn't match replica %d's offset %d", p.Topic, p.Partition, replicas[0].broker, first.LastOffset(), r.broker, e.LastOffset())
				return false
			}
			if e.CRC() != first.CRC() {
				c.print("partition %s-%d has unmatched checksum at offset %d; replica %d's checksum %d; replica %d's checksum %d", p.Topic, p.Partition, e.LastOffset(), replicas[0].broker, first.CRC(), r.broker, e.CRC())
			}
		}
		p.offset = int64(first.LastOffset()) + 1
	}
}

// splitEntries cuts a partition's part of a fetch response into its entries. It leaves out the last one if the response had no room
// for all of it.
func splitEntries(b []byte) (entries []record.Entry, _ error) {
	for len(b) > 0 {
		e, err := record.FirstEntry(b)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		entries, b = append(entries, e), b[len(e):]
	}
	return entries, nil
}
