package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/writer"
)

const produceAbout = `Writes each line of standard input that is not empty as a record, and waits until all in-sync replicas have it.
The topic must exist. A key goes to the partition in which the topic has it, and in an empty topic where Kafka's Java producer
puts it. The first refused record stops the command, which names its line and says what it has written. With --rejects, the rest
goes on, and the exit code is 1.

With --json, a line whose decodedKey or decodedValue was edited is encoded again, or refused.

With --csv, the first row names the columns, and each other row becomes a JSON object. Its cells are strings, or with --subject
have the types of the schema's fields. A file is checked before its first record is written, and so is a pipe that ends soon.
The rows of a slow pipe are written as they come. A file or a cell that has two readings is refused, and the message names the
flag that decides.`

const produceExample = `  echo hello | quire produce greetings
  quire produce orders --key-separator : <orders.txt
  quire produce orders --subject orders-value <orders.jsonl
  quire produce customers --csv --key-field id <customers.csv
  quire consume orders --json | quire produce orders-copy --json`

const (
	// recordBytesMax bounds a record, whatever its topic allows.
	recordBytesMax = 256 << 20
	// rejectBytesMax is the least size up to which a record that is too large for its topic is read, to go to the file of rejects.
	rejectBytesMax = 64 << 20
)

// Produce is `quire produce`.
func Produce(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "produce TOPIC",
		Short:             "write lines of standard input, or rows of CSV, to a topic",
		Long:              produceAbout,
		Example:           produceExample,
		Args:              command.Args(1, 1, "a topic"),
		ValidArgsFunction: command.ByPosition(connect.CompleteTopics),
	}
	conn, f := connect.FlagsWithStepTimeout(c), &feed{stderr: env.Stderr}
	conn.ClientID = "quire-produce"
	f.input = input{stdout: env.Stdout, stderr: env.Stderr, writeJSON: f.writeJSON}
	f.to = destination{stderr: env.Stderr, explain: f.explain}
	headers := c.Flags().StringArrayP("header", "H", nil, "add the header `KEY=VALUE`; may be repeated")
	c.Flags().Int32VarP(&f.partition, "partition", "p", 0, "write to partition `N`")
	c.Flags().BoolVar(&f.keepPartitions, "keep-partitions", false, "with --json, write each record to the partition that its line names")
	f.input.define(c.Flags())
	f.to.define(c.Flags())
	c.RunE = func(_ *cobra.Command, words []string) error {
		f.topic = words[0]
		if err := f.check(c.Flags(), *headers); err != nil {
			return err
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			if err := f.input.open(ctx, a); err != nil {
				return err
			}
			o, err := f.to.open(f.input.dryRun)
			if err != nil {
				return err
			}
			if timeout, given := conn.Timeout(); given {
				o.Patience = timeout
			}
			registry := &targetRegistry{admin: a, url: *f.input.encoder.url}
			defer registry.close()
			if err = f.open(ctx, a, registry, o); err == nil {
				deadline.Suspend(ctx) // the writer bounds each wait
				err = f.run(ctx, env)
			}
			return errors.Join(err, f.to.close())
		})
	}
	return c
}

// check returns a usage error.
func (f *feed) check(flags *pflag.FlagSet, headers []string) error {
	if err := cmp.Or(f.input.check(flags), f.to.check(flags)); err != nil {
		return err
	}
	placing := slices.DeleteFunc([]string{"partition", "keep-partitions", "partitioner"}, func(n string) bool { return !flags.Changed(n) })
	switch {
	case len(placing) > 1:
		return command.Usagef("give either --%s or --%s", placing[0], placing[1])
	case f.partition < 0:
		return command.Usagef("--partition is negative")
	case f.keepPartitions && !f.input.asJSON:
		return command.Usagef("--keep-partitions needs --json")
	case !flags.Changed("partition"):
		f.partition = -1
	}
	for _, header := range headers {
		name, value, ok := strings.Cut(header, "=")
		if !ok {
			return command.Usagef("expected --header KEY=VALUE, got %q", header)
		}
		f.headers = append(f.headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	return nil
}

// open makes the writer. Of a producer's properties, it obeys compression.type, max.request.size and delivery.timeout.ms.
func (f *feed) open(ctx context.Context, a *client.Admin, registry *targetRegistry, o writer.Options) error {
	t, err := connect.Topic(ctx, a, f.topic)
	if err != nil {
		return err
	}
	if err := checkPartition(t, f.partition); err != nil {
		return err
	}
	props := client.Properties{"request.timeout.ms": "0"}
	maps.Copy(props, a.Properties)
	config, err := props.ProducerConfig(client.Unobserved, "")
	if err != nil {
		return err
	}
	if o.Patience == 0 && props.Has("delivery.timeout.ms") {
		o.Patience = config.DeliveryTimeout
	}
	o.KeepPartitions = f.keepPartitions || f.partition >= 0
	if f.writer, err = writer.Open(ctx, a, f.topic, o); err != nil {
		return err
	}
	f.writer.Codec, f.limit = f.to.codec(config.Codec), f.writer.BatchBytesMax()
	if props.Has("max.request.size") {
		f.limit = int(config.MaxRequest)
	} else if o.Reject != nil {
		f.limit = max(f.limit, rejectBytesMax)
	}
	f.limit = min(f.limit, recordBytesMax)
	f.plain = findSubjects(ctx, registry, f.topic)
	e := &f.input.encoder
	f.keys = serde.Reconciler{Registry: registry.find, Topic: f.topic, Subject: e.keySubject}
	f.values = serde.Reconciler{Registry: registry.find, Topic: f.topic, Subject: e.valueSubject, Message: e.message}
	return nil
}

func checkPartition(t *kmsg.MetadataResponseTopic, partition int32) error {
	if int(partition) >= len(t.Partitions) {
		return fmt.Errorf("topic %s has no partition %d; its last is %d", *t.Topic, partition, len(t.Partitions)-1)
	}
	return nil
}
