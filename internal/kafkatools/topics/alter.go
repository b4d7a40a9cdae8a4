package topics

import (
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/inspect"
)

const collisionWarning = "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could collide. To avoid issues it is best to use either, but not both."

// wanted reads the options in the same order as Kafka's tool, so that the first error is the same.
func (t *topicsCommand) wanted() (*client.NewTopic, error) {
	w := &client.NewTopic{Partitions: -1, Replication: -1}
	var err error
	if w.Name, _, err = t.set.Text("topic"); err != nil {
		return nil, err
	}
	for _, o := range []struct {
		name string
		n    *int64
	}{{"partitions", &w.Partitions}, {"replication-factor", &w.Replication}} {
		given, ok, err := t.set.Number(o.name)
		if err != nil {
			return nil, err
		}
		if ok {
			*o.n = given
		}
	}
	text, _, err := t.set.Text("replica-assignment")
	if err != nil {
		return nil, err
	}
	if text != "" {
		if w.Assignment, err = parseAssignment(text); err != nil {
			return nil, err
		}
	}
	w.Configs, err = parseTopicConfigs(t.set.All("config"))
	return w, err
}

// parseAssignment reads brokers per partition, as in 1:2,2:3.
func parseAssignment(text string) ([][]int32, error) {
	var partitions [][]int32
	for part := range strings.SplitSeq(strings.TrimRight(text, ","), ",") {
		var brokers, twice []int32
		seen := make(map[int32]int)
		for id := range strings.SplitSeq(strings.TrimRight(part, ":"), ":") {
			n, err := javacompat.ParseInt(strings.TrimSpace(id), 32)
			if err != nil {
				return nil, err
			}
			broker := int32(n)
			brokers = append(brokers, broker)
			if seen[broker]++; seen[broker] == 2 {
				twice = append(twice, broker)
			}
		}
		if twice != nil {
			return nil, javacompat.Throw("org.apache.kafka.tools.AdminCommandFailedException", "Partition replica lists may not contain duplicate entries: "+command.JoinIDs(twice, ","))
		}
		if len(partitions) > 0 && len(brokers) != len(partitions[0]) {
			return nil, javacompat.Throw("org.apache.kafka.tools.AdminOperationException",
				fmt.Sprintf("Partition %d has different replication factor: [%s]", len(partitions), command.JoinIDs(brokers, ", ")))
		}
		partitions = append(partitions, brokers)
	}
	return partitions, nil
}

// parseTopicConfigs reads --config key=value options and checks them by the table of topic options.
func parseTopicConfigs(pairs []string) (map[string]string, error) {
	if len(pairs) == 0 {
		return nil, nil
	}
	equals := regexp.MustCompile(`\s*=\s*`)
	configs := make(map[string]string, len(pairs))
	for _, pair := range pairs {
		parts := equals.Split(pair, -1)
		for len(parts) > 0 && parts[len(parts)-1] == "" { // as Java's split
			parts = parts[:len(parts)-1]
		}
		if len(parts) != 2 {
			return nil, javacompat.Throw(javacompat.IllegalArgument, `requirement failed: Invalid topic config: all configs to be added must be in the format "key=val".`)
		}
		configs[strings.TrimSpace(parts[0])] = strings.TrimSpace(parts[1])
	}
	if err := config.ValidateTopic(configs); err != nil {
		class := javacompat.KafkaErrors + "InvalidConfigurationException"
		if isBadValue(err) {
			class = javacompat.ConfigException
		}
		return nil, javacompat.Throw(class, err.Error())
	}
	return configs, nil
}

// isBadValue reports whether err refuses one value by itself, rather than an unknown name or a combination of values.
// Java throws a ConfigException only for that.
func isBadValue(err error) bool {
	invalid, ok := errors.AsType[*config.InvalidError](err)
	if !ok {
		return false
	}
	option, known := config.Lookup(config.Topic(), invalid.Key)
	return known && option.Validate(invalid.Value) != nil
}

func (t *topicsCommand) create(ctx context.Context) error {
	w, err := t.wanted()
	if err != nil {
		return err
	}
	if strings.ContainsAny(w.Name, "._") {
		fmt.Fprintln(t.env.Stdout, collisionWarning)
	}
	if t.set.Has("replication-factor") && (w.Replication < 1 || w.Replication > math.MaxInt16) {
		return javacompat.Throw(javacompat.IllegalArgument, "The replication factor must be between 1 and 32767 inclusive")
	}
	if t.set.Has("partitions") && w.Partitions < 1 {
		return javacompat.Throw(javacompat.IllegalArgument, "The partitions must be greater than 0")
	}
	if w.Name == "" {
		return javacompat.Throw(javacompat.KafkaErrors+"InvalidTopicException", "The given topic name '' cannot be represented in a request.")
	}
	resp, err := t.CreateTopic(ctx, *w)
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		if topic.ErrorCode == kerr.TopicAlreadyExists.Code && t.set.Has("if-not-exists") {
			return nil
		}
		if e := javacompat.BrokerError(topic.ErrorCode, topic.ErrorMessage); e != nil {
			return e
		}
	}
	fmt.Fprintf(t.env.Stdout, "Created topic %s.\n", w.Name)
	builtin.Warn(ctx, t.env, t.Admin, schemaregistry.Demands(w.Name, w.Configs))
	if command.IsTerminal(t.env.Stderr) { // at a terminal, say more than Kafka's tool does
		for _, topic := range resp.Topics {
			fmt.Fprintf(t.env.Stderr, "%s: %s.\n", topic.Topic, ageSays(topic.Configs))
		}
	}
	return nil
}

// ageSays describes how long a topic with these configs keeps a record.
func ageSays(configs []kmsg.CreateTopicsResponseTopicConfig) string {
	c := storage.DefaultConfig()
	for _, kv := range configs {
		if kv.Value == nil {
			continue
		}
		n, err := strconv.ParseInt(*kv.Value, 10, 64)
		number := err == nil
		switch {
		case kv.Name == "cleanup.policy":
			policies := strings.Split(*kv.Value, ",")
			c.Compact, c.Delete = slices.Contains(policies, "compact"), slices.Contains(policies, "delete")
		case kv.Name == "retention.ms" && number:
			c.RetentionMs = n
		case kv.Name == "retention.bytes" && number:
			c.RetentionBytes = n
		case kv.Name == storage.ExactKey:
			c.RetentionExact = *kv.Value == "true"
		case kv.Name == hold.GroupsKey && *kv.Value != "":
			c.Floor = hold.Rule{Groups: *kv.Value, MaxMs: -1, MaxBytes: -1}
		case kv.Name == "segment.ms" && number:
			c.SegmentMs = n
		}
	}
	return inspect.AgeBoundsOf(c, -1).Says
}

func (t *topicsCommand) alter(ctx context.Context) error {
	w, err := t.wanted()
	if err != nil {
		return err
	}
	names, err := t.names(ctx)
	if err != nil {
		return err
	}
	if err := t.mustExist(names); err != nil || len(names) == 0 {
		return err
	}
	var present map[string]int
	if w.Assignment != nil {
		if present, err = t.partitionCounts(ctx, names); err != nil {
			return err
		}
	}
	var topics []kmsg.CreatePartitionsRequestTopic
	for _, name := range names {
		topic := kmsg.NewCreatePartitionsRequestTopic()
		topic.Topic, topic.Count = name, int32(w.Partitions)
		// Only the assignments of the new partitions are sent.
		if w.Assignment != nil {
			topic.Assignment = []kmsg.CreatePartitionsRequestTopicAssignment{}
		}
		for p := present[name]; p < len(w.Assignment); p++ {
			a := kmsg.NewCreatePartitionsRequestTopicAssignment()
			a.Replicas = w.Assignment[p]
			topic.Assignment = append(topic.Assignment, a)
		}
		topics = append(topics, topic)
	}
	return t.CreatePartitions(ctx, topics)
}

func (t *topicsCommand) partitionCounts(ctx context.Context, names []string) (map[string]int, error) {
	resp, err := t.Metadata(ctx, "describeTopics", names)
	if err != nil {
		return nil, err
	}
	counts := make(map[string]int, len(names))
	for _, topic := range resp.Topics {
		if e := javacompat.BrokerError(topic.ErrorCode, nil); e != nil {
			return nil, e
		}
		counts[*topic.Topic] = len(topic.Partitions)
	}
	return counts, nil
}
