package erase

import (
	"context"
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/erase/eraseclient"
	"github.com/quire-log/quire/internal/transfer"
)

const byBytesAdvice = "or give the keys' bytes with --key-format hex"

// findEncoded searches all records of the topic, also aborted ones.
func (e *eraseCommand) findEncoded(ctx context.Context) (*eraseclient.KeySearch, error) {
	registry, err := connect.OpenRegistry(e.admin.Properties, *e.registryURL)
	if err != nil {
		return nil, err
	}
	defer registry.Close()
	if registry == nil {
		own := builtin.NewRegistry(e.admin)
		defer own.Close()
		if !errors.Is(own.Find(ctx), builtin.ErrNoRegistry) { // after any other failure, each lookup says why it does not answer
			registry = own.Registry
		}
	}
	var keys [][]byte
	for _, k := range e.keys {
		keys = append(keys, k.bytes)
	}
	s := eraseclient.NewKeySearch(e.topic, registry, keys)
	s.Skip(e.forms)
	c := &transfer.Cluster{Direct: e.direct, Patience: e.admin.APITimeout}
	next, read := map[int32]int64{}, int64(0)
	err = c.Retry(ctx, func() int64 { return read }, func() error {
		v, err := c.View(ctx)
		if err != nil {
			return err
		}
		if v.Topics[e.topic] == nil {
			return client.Transientf("the topic is not in the metadata")
		}
		for n := range int32(len(v.Topics[e.topic].Partitions)) {
			log, err := transfer.LogIn(v, client.TopicPartition{Topic: e.topic, Partition: n})
			if err == nil {
				err = searchLog(ctx, s, c, log, next[n], func(offset int64) { next[n], read = offset+1, read+1 })
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("nothing was erased, because topic %s has keys that are not text, and they could not be searched: %w. "+
			"That needs Read on the topic, "+byBytesAdvice, e.topic, err)
	}
	return s, nil
}

// searchLog reads from an offset to the present end, and tells passed of each record.
func searchLog(
	ctx context.Context, s *eraseclient.KeySearch, c *transfer.Cluster, log transfer.Log, from int64, passed func(offset int64),
) error {
	start, startErr := c.ListOffset(ctx, log, client.LogStart)
	end, endErr := c.ListOffset(ctx, log, client.HighWatermark)
	if err := transfer.Worse(startErr, endErr); err != nil {
		return err
	}
	from = max(from, start)
	records := transfer.RecordReader{From: from, Batches: c.ReadLog(log, from, end, nil).Next}
	for {
		r, err := records.Next(ctx)
		if r == nil || err != nil {
			return err
		}
		if !records.Control {
			if err := s.See(ctx, r); err != nil {
				return err
			}
		}
		passed(int64(r.Offset))
	}
}
