package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/serde"
)

const setupTimeout = time.Minute

// A Demo is running traffic.
type Demo struct {
	address string
	log     *slog.Logger
	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup
}

// Start creates the topics with their history, and returns while producers and consumers go on. registry may be nil.
func Start(address string, registry *serde.Registry, log *slog.Logger) (*Demo, error) {
	d := &Demo{address: address, log: log}
	d.ctx, d.stop = context.WithCancel(context.Background())
	if err := d.setUp(registry); err != nil {
		d.Close()
		return nil, fmt.Errorf("creating the demo's data: %w", err)
	}
	d.startTraffic()
	return d, nil
}

// stopTimeout bounds the wait for the clients, which hold nothing of value.
const stopTimeout = 5 * time.Second

// Close ends the traffic.
func (d *Demo) Close() {
	d.stop()
	ended := make(chan struct{})
	go func() {
		d.running.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(stopTimeout):
		d.log.Warn("a demo client did not stop in time")
	}
}

func (d *Demo) connect(id string, options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(d.address), kgo.ClientID(id), kgo.WithContext(d.ctx),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

func (d *Demo) setUp(registry *serde.Registry) error {
	ctx, cancel := context.WithTimeout(d.ctx, setupTimeout)
	defer cancel()
	client, err := d.connect("importer", kgo.ProducerBatchMaxBytes(900)) // small batches give the indexes many entries
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	all := slices.Clone(topics)
	if registry != nil {
		withSchema, err := reviews(ctx, registry)
		if err != nil {
			return err
		}
		all = append(all, withSchema)
	}
	var backlog []*kgo.Record
	for _, t := range all {
		configs := map[string]*string{}
		for pair := range strings.FieldsSeq(t.configs) {
			name, value, _ := strings.Cut(pair, "=")
			configs[name] = &value
		}
		if _, err := admin.CreateTopic(ctx, t.partitions, -1, configs, t.name); err != nil {
			return err
		}
		backlog = append(backlog, t.history(time.Now())...)
	}
	if err := client.ProduceSync(ctx, backlog...).FirstErr(); err != nil {
		return err
	}
	var stopped kadm.Offsets
	for p := range topics[0].partitions {
		stopped.AddOffset(topics[0].name, p, 350+300*int64(p), -1)
	}
	return cmp.Or(admin.CommitAllOffsets(ctx, "nightly-export", stopped), d.sendOversized(ctx))
}

func (t topic) history(now time.Time) (all []*kgo.Record) {
	random := rand.New(rand.NewPCG(1, 1))
	for n := range t.backlog {
		r := t.record(random, n)
		r.Topic, r.Timestamp = t.name, now.Add(-t.span/time.Duration(t.backlog)*time.Duration(t.backlog-n))
		all = append(all, r)
	}
	return all
}

func (d *Demo) sendOversized(ctx context.Context) error {
	client, err := d.connect("image-resizer")
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "thumbnails", Value: make([]byte, 48<<10)}).FirstErr(); !errors.Is(err, kerr.MessageTooLarge) {
		return err
	}
	return nil
}
