package verifiable

import (
	"context"
	"encoding/json"
	"maps"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/argparse"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

func verifiableProducerParser() *argparse.Parser {
	return &argparse.Parser{
		Prog:         "verifiable-producer",
		Description:  "Write the numbers 0, 1, 2 and so on, and print each success or failure as a line of JSON, for tests.",
		ShowDefaults: true,
		Arguments: []*argparse.Argument{
			{Flags: []string{"--topic"}, Metavar: "TOPIC", Required: true, Help: "The topic to write to."},
			{Flags: []string{"--max-messages"}, Metavar: "MAX-MESSAGES", Type: "Integer", Default: "-1",
				Help: "Exit after this many records; -1 runs until interrupted."},
			{Flags: []string{"--throughput"}, Metavar: "THROUGHPUT", Type: "Integer", Default: "-1",
				Help: "Records per second to aim for; -1 is as fast as possible."},
			{Flags: []string{"--acks"}, Metavar: "ACKS", Type: "Integer", Default: "-1", Choices: []string{"0", "1", "-1"},
				Help: "Who must have a record before it counts as written: 0 nobody, 1 the leader, -1 the in-sync replicas."},
			{Flags: []string{"--producer.config"}, Metavar: "CONFIG-FILE", Help: "Deprecated name of --command-config."},
			{Flags: []string{"--message-create-time"}, Type: "Long", Default: "-1", Metavar: "CREATE-TIME",
				Help: "The first record's timestamp in milliseconds since 1970, from which later ones count on; -1 uses the clock."},
			{Flags: []string{"--value-prefix"}, Metavar: "VALUE-PREFIX", Type: "Integer",
				Help: "Put this number and a dot before each value."},
			{Flags: []string{"--repeating-keys"}, Metavar: "REPEATING-KEYS", Type: "Integer",
				Help: "Cycle through this many keys, numbered from 0. By default, send no keys."},
			{Flags: []string{"--command-config"}, Metavar: "CONFIG-FILE", Help: toolclient.ConfigHelp + " It overrides the options."},
			verifiableConnection(),
		},
	}
}

// Producer is kafka-verifiable-producer.
func Producer(env command.Env, args []string) int {
	ctx := context.Background()
	return runVerifiable(env, args, verifiableProducerParser(), "producer.config", func(values *argparse.Values, fromFile client.Properties) (int, error) {
		return verifiableProduce(ctx, env, values, fromFile)
	})
}

func verifiableProduce(ctx context.Context, env command.Env, values *argparse.Values, fromFile client.Properties) (int, error) {
	props := client.Properties{"bootstrap.servers": values.Text("bootstrap-server"), "acks": values.Text("acks"), "retries": "0"}
	maps.Copy(props, fromFile)
	config, err := props.ProducerConfig(toolclient.ProducerLog(env), "producer-1")
	if err != nil {
		return 1, err
	}
	producer, err := config.NewProducer()
	if err != nil {
		return 1, err
	}
	p := &verifiableProducer{eventWriter: eventWriter{env: env}, topic: values.Text("topic"), producer: producer}
	p.most, _ = values.Number("max-messages")
	p.perSecond, _ = values.Number("throughput")
	p.createTime, _ = values.Number("message-create-time")
	p.keys, p.withKeys = values.Number("repeating-keys")
	p.prefix = values.Text("value-prefix")
	return p.run(ctx), nil
}

// A verifiableProducer writes 0, 1, 2 and so on. Its callbacks count what was acknowledged.
type verifiableProducer struct {
	eventWriter
	producer   *client.Producer
	topic      string
	most       int64 // -1: until a signal
	perSecond  int64 // below 0: unlimited
	createTime int64 // the first record's timestamp in ms; below 0: the current time
	keys       int64
	withKeys   bool
	prefix     string

	sent  int64
	acked atomic.Int64
}

func (p *verifiableProducer) run(ctx context.Context) int {
	ctx, end := command.UntilInterrupted(ctx, p.env)
	began := time.Now()
	p.write("startup_complete")
	for i := int64(0); (p.most < 0 || i < p.most) && ctx.Err() == nil; i++ {
		p.send(ctx, i, began)
		p.pace(ctx, began)
	}
	sig := end()
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), client.CloseTimeout)
	_ = p.producer.Flush(closing) // each record's callback reports its failure
	cancel()
	p.producer.Client.Close()
	p.write("shutdown_complete")
	average := 1000 * (float64(p.acked.Load()) / float64(max(1, time.Since(began).Milliseconds())))
	p.write("tool_data", field{"sent", p.sent}, field{"acked", p.acked.Load()}, field{"target_throughput", p.perSecond},
		field{"avg_throughput", json.RawMessage(javacompat.FormatFloat(average, 64))})
	if sig != nil {
		return command.SignalCode(sig)
	}
	return 0
}

func (p *verifiableProducer) send(ctx context.Context, i int64, began time.Time) {
	r := &kgo.Record{Topic: p.topic, Value: strconv.AppendInt(nil, i, 10)}
	if p.prefix != "" {
		r.Value = append([]byte(p.prefix+"."), r.Value...)
	}
	if p.withKeys {
		r.Key = strconv.AppendInt(nil, i%max(p.keys, 1), 10)
	}
	if p.createTime >= 0 {
		r.Timestamp = time.UnixMilli(p.createTime + time.Since(began).Milliseconds())
	}
	p.sent++
	fail := func(err error) {
		e := javacompat.AsException(err)
		var message any = e.Message
		if e.Message == "" && !e.Blank {
			message = nil
		}
		p.write("producer_send_error", field{"topic", r.Topic}, field{"key", nullable(r.Key)}, field{"value", nullable(r.Value)},
			field{"exception", "class " + e.Class}, field{"message", message})
	}
	p.producer.Send(context.WithoutCancel(ctx), r, func(r *kgo.Record, err error) {
		if err != nil {
			fail(err)
			return
		}
		p.acked.Add(1)
		p.write("producer_send_success", field{"key", nullable(r.Key)}, field{"value", nullable(r.Value)}, field{"offset", r.Offset},
			field{"topic", r.Topic}, field{"partition", r.Partition})
	})
}

// pace waits as long as the throughput asks for.
func (p *verifiableProducer) pace(ctx context.Context, began time.Time) {
	switch {
	case p.perSecond == 0: // nothing more is sent
		<-ctx.Done()
	case p.perSecond > 0:
		due := began.Add(time.Duration(float64(p.sent) / float64(p.perSecond) * float64(time.Second)))
		if wait := time.Until(due); wait > 0 {
			t := time.NewTimer(wait)
			defer t.Stop()
			select {
			case <-ctx.Done():
			case <-t.C:
			}
		}
	}
}
