package demo

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/timing"
)

const (
	tick = 200 * time.Millisecond
	// restartPause is how long a client that has ended stays away.
	restartPause = 10 * time.Second
)

func (d *Demo) startTraffic() {
	for _, t := range topics {
		if t.perTick > 0 {
			d.keepRunning(t.name+"-service", t.produce, kgo.DefaultProduceTopic(t.name))
		}
	}
	d.keepRunning("checkout", pay, kgo.TransactionalID("checkout"))
	member := func(group string, topics ...string) []kgo.Opt {
		return []kgo.Opt{kgo.ConsumerGroup(group), kgo.ConsumeTopics(topics...), kgo.AutoCommitInterval(time.Second), kgo.FetchIsolationLevel(kgo.ReadCommitted())}
	}
	d.keepRunning("billing-1", consume(0, math.MaxInt64), member("billing", "shop-orders", "payments")...)
	d.keepRunning("billing-2", consume(0, time.Minute), member("billing", "shop-orders", "payments")...) // comes and goes, for rebalances
	d.keepRunning("packer-1", consume(0, math.MaxInt64), kgo.ShareGroup("packing"), kgo.ConsumeTopics("shop-orders"))
	d.keepRunning("analytics-1", consume(20, math.MaxInt64), append(member("analytics", "page-views"), kgo.ServerSideBalancer())...)
}

// keepRunning runs a client, and a new one after it has ended. keeps I3
func (d *Demo) keepRunning(id string, work func(context.Context, *kgo.Client) error, options ...kgo.Opt) {
	d.running.Go(func() {
		for again := true; again; again = timing.Sleep(d.ctx, restartPause) {
			client, err := d.connect(id, options...)
			if err == nil {
				err = d.use(client, work)
			}
			if err != nil && d.ctx.Err() == nil {
				d.log.Warn("a demo client failed and will restart", "client", id, "error", err)
			}
		}
	})
}

// use runs work, and closes the client. Only closing it ends the wait for a record that may have reached a broker.
func (d *Demo) use(client *kgo.Client, work func(context.Context, *kgo.Client) error) error {
	closeClient := sync.OnceFunc(client.Close)
	defer closeClient()
	defer context.AfterFunc(d.ctx, closeClient)()
	return work(d.ctx, client)
}

func (t topic) produce(ctx context.Context, client *kgo.Client) (err error) {
	random, n, due := rand.New(rand.NewPCG(2, 2)), t.backlog, 0.0
	for began := time.Now(); err == nil && timing.Sleep(ctx, tick); {
		var records []*kgo.Record
		for due += t.perTick * (1 + 0.6*math.Sin(time.Since(began).Seconds()/4)); due >= 1; due, n = due-1, n+1 {
			records = append(records, t.record(random, n))
		}
		err = client.ProduceSync(ctx, records...).FirstErr()
	}
	return err
}

// pay keeps each transaction open for a while, so that the last stable offset trails the high watermark. It aborts every fourth.
func pay(ctx context.Context, client *kgo.Client) (err error) {
	const perTransaction = 8
	random := rand.New(rand.NewPCG(3, 3))
	for n := 1; err == nil && ctx.Err() == nil; n++ {
		err = client.BeginTransaction()
		for i := 0; i < perTransaction && err == nil && timing.Sleep(ctx, 2*tick); i++ {
			err = client.ProduceSync(ctx, payment(random, n*perTransaction+i)).FirstErr()
		}
		err = cmp.Or(err, client.EndTransaction(ctx, err == nil && n%4 != 0))
	}
	return err
}

// consume reads at most perTick records at each tick, or all if that is 0.
func consume(perTick int, stay time.Duration) func(context.Context, *kgo.Client) error {
	return func(ctx context.Context, client *kgo.Client) (err error) {
		for began := time.Now(); err == nil && time.Since(began) < stay && timing.Sleep(ctx, tick); {
			err = client.PollRecords(ctx, perTick).Err()
		}
		return err
	}
}
