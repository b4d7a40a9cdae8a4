package rest

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/writer"
)

const (
	// placeBytes has room for the fetches and the placeKeysMax keys with which the writer finds a key's partition.
	placeBytes   = 16 << 20
	placeKeysMax = 50_000
)

func produce(c *call) (any, error) {
	var body struct {
		Key, Value []byte
		Headers    []header
	}
	t, n, err := c.partition()
	if err = cmp.Or(err, c.decode(&body)); err != nil {
		return nil, err
	}
	r := &kgo.Record{Partition: n, Key: body.Key, Value: body.Value}
	for _, h := range body.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader(h))
	}
	here := client.CoordinatorAdmin(func(ctx context.Context, _ string, req kmsg.Request) (kmsg.Response, error) {
		if routed, ok := req.(*client.BrokerRequest); ok { // this route runs on the leader
			return c.client.Request(ctx, routed.Request)
		}
		return c.route(ctx, req)
	})
	w, err := writer.Open(c.ctx, here, t.Name, writer.Options{KeepPartitions: true, Once: true})
	if err != nil {
		return nil, withStatus(err)
	}
	if err = w.Write(c.ctx, r, 0); err == nil {
		err = w.Flush(c.ctx)
	}
	if len(w.Result().Doubtful) > 0 {
		doubt := unanswered("%v", err)
		if k, ok := errors.AsType[*kerr.Error](err); ok {
			doubt.Code = k.Message
		}
		return nil, doubt
	}
	return map[string]any{"partition": n, "offset": w.Result().Offset}, withStatus(err)
}

// A placement says where a key goes.
type placement struct {
	// Murmur2 and CRC32 are the choices of the Java client and of librdkafka, which disagree.
	Murmur2 int `json:"murmur2"`
	CRC32   int `json:"crc32"`
	// Partitions are the console's choice, and empty if the Note says why there is none.
	Partitions  []int32 `json:"partitions"`
	Partitioner string  `json:"partitioner"`
	Note        string  `json:"note,omitempty"`
}

func placeKey(c *call) (any, error) {
	var body struct {
		Key       []byte
		Tombstone bool
	}
	t, err := c.topic()
	if err = cmp.Or(err, c.decode(&body)); err != nil {
		return nil, err
	}
	if body.Key == nil {
		return nil, badRequest("key is required: a record without a key may go to any partition")
	}
	if err := c.reserveAbout(placeBytes); err != nil {
		return nil, err
	}
	n := len(t.Partitions)
	p := placement{Murmur2: partitioner.Murmur2.Partition(body.Key, n), CRC32: partitioner.CRC32.Partition(body.Key, n)}
	o := writer.Options{DryRun: true, SearchKeysMax: placeKeysMax, Notice: func(note string) { p.Note = note }}
	w, err := writer.Open(c.ctx, c.clusterAdmin(), t.Name, o)
	if err != nil {
		return nil, withStatus(err)
	}
	r := &kgo.Record{Key: body.Key}
	if !body.Tombstone {
		r.Value = []byte{}
	}
	found, err := w.Place(c.ctx, r)
	p.Partitions, p.Partitioner = append([]int32{}, found.Partitions...), found.Partitioner.Name
	if errors.Is(err, writer.ErrPlaceUnknown) {
		p.Note, err = "Choose a partition for this record: "+err.Error()+".", nil
	}
	return p, withStatus(err)
}
