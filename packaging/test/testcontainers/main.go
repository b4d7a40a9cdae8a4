// Command testcontainers writes and reads a record on a container of Testcontainers' module for confluent-local.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/modules/kafka"
	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	for name, options := range map[string][]testcontainers.ContainerCustomizer{"defaults": nil, "WithClusterID": {kafka.WithClusterID("test-cluster")}} {
		if err := roundTrip(options); err != nil {
			log.Fatalf("%s: %v", name, err)
		}
		fmt.Println("ok   go", name)
	}
}

func roundTrip(options []testcontainers.ContainerCustomizer) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	container, err := kafka.Run(ctx, "quire:local", options...)
	defer func() {
		err = errors.Join(err, testcontainers.TerminateContainer(container, testcontainers.StopTimeout(0)))
	}()
	if err != nil {
		return err
	}
	brokers, err := container.Brokers(ctx)
	if err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.AllowAutoTopicCreation(), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("a record")}).FirstErr(); err != nil {
		return err
	}
	fetches := client.PollFetches(ctx)
	if records := fetches.Records(); len(records) != 1 || string(records[0].Value) != "a record" {
		return errors.Join(fmt.Errorf("read %v", records), fetches.Err())
	}
	return nil
}
