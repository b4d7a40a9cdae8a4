package erase

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/transfer"
)

// The brokers know a key only by the hash of its bytes. So for keys that are not text, the command reads the topic as quire consume
// does, and erases the bytes of each key that decodes to a wanted one.

const byBytesAdvice = "or give the keys' bytes with --key-format hex"

// A form is one way in which records have a key.
type form struct {
	bytes []byte
	key   int // its index in the keyList
}

// A keySearch finds the encoded forms of keys.
type keySearch struct {
	topic    string
	registry *serde.Registry // nil if there is none
	wanted   map[string]int
	seen     map[string]bool // the bytes of the wanted keys, and of their forms
	forms    []form
	// undecoded is why the first key that names a schema could not be decoded.
	undecoded error
}

// findEncoded searches all records of the topic, also aborted ones.
func (e *eraseCommand) findEncoded(ctx context.Context) (*keySearch, error) {
	s := &keySearch{topic: e.topic, wanted: map[string]int{}, seen: map[string]bool{}}
	for i, k := range e.keys {
		s.wanted[string(k.bytes)], s.seen[string(k.bytes)] = i, true
	}
	for _, f := range e.forms {
		s.seen[string(f.bytes)] = true
	}
	var err error
	if s.registry, err = connect.OpenRegistry(e.admin.Properties, *e.registryURL); err != nil {
		return nil, err
	}
	defer s.registry.Close()
	if s.registry == nil {
		own := builtin.NewRegistry(e.admin)
		defer own.Close()
		if !errors.Is(own.Find(ctx), builtin.ErrNoRegistry) { // after any other failure, each lookup says why it does not answer
			s.registry = own.Registry
		}
	}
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
			err := s.searchPartition(ctx, c, v, n, next[n], func(offset int64) { next[n], read = offset+1, read+1 })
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

// searchPartition reads from an offset to the present end, and tells passed of each record.
func (s *keySearch) searchPartition(
	ctx context.Context, c *transfer.Cluster, v *client.View, partition int32, from int64, passed func(offset int64),
) error {
	log, err := transfer.LogIn(v, client.TopicPartition{Topic: s.topic, Partition: partition})
	if err != nil {
		return err
	}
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
			if err := s.see(ctx, r); err != nil {
				return err
			}
		}
		passed(int64(r.Offset))
	}
}

func (s *keySearch) see(ctx context.Context, r *record.Record) error {
	f := serde.Field{Topic: s.topic, Data: r.Key, Key: r.Key, IsKey: true}
	for _, h := range r.Headers {
		if h.Key == record.KeySchemaHeader {
			f.Header = h.Value
		}
	}
	if s.seen[string(r.Key)] || !f.IsEncoded() {
		return nil
	}
	decoded := s.registry.Decode(ctx, f, serde.Auto)
	if decoded.Unavailable() {
		return decoded.Err
	}
	if decoded.BySchema() && decoded.Err != nil && s.undecoded == nil {
		s.undecoded = decoded.Err
	}
	for _, text := range decoded.Texts() {
		if key, isWanted := s.wanted[string(text)]; isWanted && !s.seen[string(r.Key)] {
			s.seen[string(r.Key)], s.forms = true, append(s.forms, form{bytes.Clone(r.Key), key})
		}
	}
	if len(s.seen) > erasedkeys.KeysMax {
		return fmt.Errorf("with their encoded forms, the keys are more than %d: split the file", erasedkeys.KeysMax)
	}
	return nil
}
