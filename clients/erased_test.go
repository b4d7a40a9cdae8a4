package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/cli/erase"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/clitest"
	_ "github.com/quire-log/quire/internal/testing/guardtest" // watches the nodes of quiretest
	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/quiretest"
)

// TestClientsReadThroughAnErasedLog erases the key x. Each word of a shape is a batch, and each letter a record's key.
func TestClientsReadThroughAnErasedLog(t *testing.T) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	node := quiretest.Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	producer, err := kgo.NewClient(kgo.SeedBrokers(node.Addr()), kgo.ManualFlushing(), kgo.MetadataMinAge(10*time.Millisecond))
	storagetest.Must(t, err)
	defer producer.Close()
	for n, shape := range []string{"a b x", "a x x b", "x x a", "x x", "a bx", "ax xx xb x x"} {
		t.Run(shape, func(t *testing.T) {
			topic := fmt.Sprint("erased", n)
			createTopic(t, producer, topic)
			write := func(keys string) {
				for _, key := range keys {
					producer.Produce(ctx, &kgo.Record{Topic: topic, Key: []byte{byte(key)}}, nil)
				}
				storagetest.Must(t, producer.Flush(ctx))
			}
			for batch := range strings.FieldsSeq(shape) {
				write(batch)
			}
			eraseKeyX(t, node.Addr(), topic)
			want := strings.NewReplacer("x", "", " ", "").Replace(shape)
			var conns []*kafkago.Conn
			for _, maxBytes := range []int{1, 1 << 20} {
				conn, err := kafkago.DialLeader(ctx, "tcp", node.Addr(), topic, 0)
				storagetest.Must(t, err)
				defer conn.Close()
				conns = append(conns, conn)
				if got := drain(t, conn, maxBytes); got != want {
					t.Errorf("with MaxBytes %d, kafka-go reads %q, want %q", maxBytes, got, want)
				}
			}
			write("z")
			for _, conn := range conns {
				if got := drain(t, conn, 1<<20); got != "z" {
					t.Errorf("after the erasure, kafka-go reads %q, want z", got)
				}
			}
			for _, version := range []sarama.KafkaVersion{sarama.V2_1_0_0, sarama.V2_3_0_0, sarama.MaxVersion} {
				if got := readWithSarama(ctx, t, node.Addr(), topic, version); got != want+"z" {
					t.Errorf("sarama for Kafka %v reads %q, want %q", version, got, want+"z")
				}
			}
		})
	}
}

func eraseKeyX(t *testing.T, addr, topic string) {
	var out strings.Builder
	args := []string{"--bootstrap-server", addr, "--topic", topic, "--key", "x", "--yes"}
	if clitest.Func(erase.Command)(command.Env{Stdout: &out, Stderr: &out}, args) != 0 {
		t.Fatal(out.String())
	}
}

// drain returns the keys that a fixed number of fetches deliver. That is more than the log has batches.
func drain(t *testing.T, conn *kafkago.Conn, maxBytes int) (keys string) {
	for range 8 {
		batch := conn.ReadBatchWith(kafkago.ReadBatchConfig{MinBytes: 1, MaxBytes: maxBytes, MaxWait: time.Millisecond})
		for m, err := batch.ReadMessage(); err == nil; m, err = batch.ReadMessage() {
			keys += string(m.Key)
		}
		if err := batch.Close(); err != nil && !errors.Is(err, kafkago.RequestTimedOut) {
			t.Fatal(err)
		}
	}
	return keys
}

// readWithSarama returns the keys up to z.
func readWithSarama(ctx context.Context, t *testing.T, addr, topic string, version sarama.KafkaVersion) string {
	config := sarama.NewConfig()
	config.Version, config.Consumer.MaxWaitTime = version, 10*time.Millisecond
	consumer, err := sarama.NewConsumer([]string{addr}, config)
	storagetest.Must(t, err)
	defer consumer.Close()
	partition, err := consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
	storagetest.Must(t, err)
	defer partition.Close()
	var keys []byte
	for !slices.Contains(keys, 'z') && ctx.Err() == nil {
		select {
		case m := <-partition.Messages():
			keys = append(keys, m.Key...)
		case <-ctx.Done():
		}
	}
	return string(keys)
}
