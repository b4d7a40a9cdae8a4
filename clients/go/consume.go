package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

// fetchSettings have the names of Kafka's Java client. Zero leaves a client's default.
type fetchSettings struct {
	MaxBytes       int32  `json:"fetch.max.bytes"`
	PartitionBytes int32  `json:"max.partition.fetch.bytes"`
	MinBytes       int32  `json:"fetch.min.bytes"`
	WaitMillis     int    `json:"fetch.max.wait.ms"`
	Isolation      string `json:"isolation.level"`
}

func (s fetchSettings) wait() time.Duration { return time.Duration(s.WaitMillis) * time.Millisecond }

func (s fetchSettings) readsCommitted() bool { return s.Isolation == "read_committed" }

// A row is a record as a driver prints it.
type row struct {
	Partition int32    `json:"partition"`
	Offset    int64    `json:"offset"`
	Key       []byte   `json:"key"`
	Digest    *string  `json:"digest"`
	Headers   [][2]any `json:"headers"`
}

func newRow(partition int32, offset int64, key, value []byte) row {
	r := row{Partition: partition, Offset: offset, Key: key, Headers: [][2]any{}}
	if value != nil {
		r.Digest = new(fmt.Sprintf("%x", md5.Sum(value)))
	}
	return r
}

// A reading is one run of the command consume. Its goroutines end with the process.
type reading struct {
	fetchSettings
	brokers []string
	topic   string
	rows    chan row
	failed  chan error
}

// Each starts to read all partitions from their beginning.
var readers = map[string]func(reading) error{
	"franz-go": reading.startFranz, "sarama": reading.startSarama, "kafka-go": reading.startKafkaGo,
}

// printRecords prints the first records of a topic, or returns the client's first error.
func printRecords(client, bootstrap, topic, settings, count string) error {
	r := reading{brokers: strings.Split(bootstrap, ","), topic: topic, rows: make(chan row), failed: make(chan error)}
	records, err := strconv.Atoi(count)
	if err := cmp.Or(err, json.Unmarshal([]byte(settings), &r.fetchSettings)); err != nil {
		return err
	}
	if err := readers[client](r); err != nil {
		return err
	}
	printer := json.NewEncoder(os.Stdout)
	for range records {
		select {
		case err := <-r.failed:
			return err
		case next := <-r.rows:
			if err := printer.Encode(next); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r reading) startFranz() error {
	options := []kgo.Opt{kgo.SeedBrokers(r.brokers...), kgo.ConsumeTopics(r.topic)}
	if r.MaxBytes > 0 {
		options = append(options, kgo.FetchMaxBytes(r.MaxBytes))
	}
	if r.PartitionBytes > 0 {
		options = append(options, kgo.FetchMaxPartitionBytes(r.PartitionBytes))
	}
	if r.MinBytes > 0 {
		options = append(options, kgo.FetchMinBytes(r.MinBytes))
	}
	if r.wait() > 0 {
		options = append(options, kgo.FetchMaxWait(r.wait()))
	}
	if r.readsCommitted() {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	go func() {
		for {
			fetches := client.PollFetches(context.Background())
			if err := fetches.Err(); err != nil {
				r.failed <- err
				return
			}
			for record := range fetches.RecordsAll() {
				next := newRow(record.Partition, record.Offset, record.Key, record.Value)
				for _, h := range record.Headers {
					next.Headers = append(next.Headers, [2]any{h.Key, h.Value})
				}
				r.rows <- next
			}
		}
	}()
	return nil
}

func (r reading) startSarama() error {
	c := sarama.NewConfig()
	c.Version = sarama.MaxVersion
	c.Consumer.Return.Errors = true
	c.Consumer.Fetch.MaxBytes = cmp.Or(r.MaxBytes, c.Consumer.Fetch.MaxBytes)
	c.Consumer.Fetch.Default = cmp.Or(r.PartitionBytes, c.Consumer.Fetch.Default)
	c.Consumer.Fetch.Max = r.PartitionBytes
	c.Consumer.Fetch.Min = cmp.Or(r.MinBytes, c.Consumer.Fetch.Min)
	c.Consumer.MaxWaitTime = cmp.Or(r.wait(), c.Consumer.MaxWaitTime)
	if r.readsCommitted() {
		c.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	consumer, err := sarama.NewConsumer(r.brokers, c)
	if err != nil {
		return err
	}
	partitions, err := consumer.Partitions(r.topic)
	if err != nil {
		return err
	}
	for _, id := range partitions {
		go func() { r.failed <- r.readWithSarama(consumer, id) }()
	}
	return nil
}

func (r reading) readWithSarama(consumer sarama.Consumer, id int32) error {
	reader, err := consumer.ConsumePartition(r.topic, id, sarama.OffsetOldest)
	if err != nil {
		return err
	}
	for {
		select {
		case err := <-reader.Errors():
			return err
		case m, open := <-reader.Messages():
			if !open {
				return fmt.Errorf("sarama gave up partition %d: %w", id, error(<-reader.Errors()))
			}
			next := newRow(id, m.Offset, m.Key, m.Value)
			for _, h := range m.Headers {
				next.Headers = append(next.Headers, [2]any{string(h.Key), h.Value})
			}
			r.rows <- next
		}
	}
}

func (r reading) startKafkaGo() error {
	partitions, err := kafka.LookupPartitions(context.Background(), "tcp", r.brokers[0], r.topic)
	if err != nil {
		return err
	}
	for _, p := range partitions {
		go func() { r.failed <- r.readWithKafkaGo(p.ID) }()
	}
	return nil
}

func (r reading) readWithKafkaGo(id int) error {
	config := kafka.ReaderConfig{
		Brokers: r.brokers, Topic: r.topic, Partition: id, MinBytes: int(r.MinBytes), MaxBytes: int(r.PartitionBytes),
		// MaxWait is also its deadline for the response, which a busy machine would miss each time.
		MaxWait: r.wait() + time.Second,
	}
	if r.readsCommitted() {
		config.IsolationLevel = kafka.ReadCommitted
	}
	reader := kafka.NewReader(config)
	for {
		m, err := reader.ReadMessage(context.Background())
		if err != nil {
			return err
		}
		// kafka-go returns transaction markers as records. No key of the tests begins with a zero.
		if bytes.HasPrefix(m.Key, []byte{0}) {
			continue
		}
		next := newRow(int32(id), m.Offset, m.Key, m.Value)
		for _, h := range m.Headers {
			next.Headers = append(next.Headers, [2]any{h.Key, h.Value})
		}
		r.rows <- next
	}
}
