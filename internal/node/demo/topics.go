package demo

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/tinylib/msgp/msgp"
	"github.com/twmb/franz-go/pkg/kgo"
)

type topic struct {
	name       string
	partitions int32
	configs    string // name=value, separated by spaces
	// The topic starts with backlog records, dated over the last span. It then gets about perTick at each tick.
	backlog int
	span    time.Duration
	perTick float64
	record  func(r *rand.Rand, n int) *kgo.Record
}

// Some of these are misconfigured on purpose, so that the overview has findings.
var topics = []topic{
	{"shop-orders", 3, "retention.ms=3600000 segment.ms=360000", 12_000, 55 * time.Minute, 2, order},
	{"page-views", 6, "retention.ms=600000 segment.ms=60000", 3000, 5 * time.Minute, 15, pageView},
	// With this dirty ratio, the cleaner waits for the user to run it, or for the lag.
	{"customers", 1, "cleanup.policy=compact segment.ms=60000 min.cleanable.dirty.ratio=1 max.compaction.lag.ms=7200000 delete.retention.ms=120000", 270, 8 * time.Minute, 0.2, customer},
	{"sensor-readings", 2, "retention.ms=3600000 retention.bytes=4194304 segment.bytes=1048576", 600, 5 * time.Hour, 0.5, reading},
	{"shipments", 1, "retention.ms=3600000 segment.ms=360000", 200, 30 * time.Minute, 0.3, shipment},
	{"thumbnails", 1, "max.message.bytes=16384", 0, 0, 0, nil},
	{"payments", 2, "retention.ms=3600000 segment.ms=360000", 0, 0, 0, nil},
}

func pick(r *rand.Rand, options ...string) string { return options[r.IntN(len(options))] }

func customerKey(r *rand.Rand) []byte { return fmt.Appendf(nil, "customer-%03d", r.IntN(90)) }

func order(r *rand.Rand, n int) *kgo.Record {
	return &kgo.Record{
		Key: customerKey(r),
		Value: fmt.Appendf(nil, `{"order":%d,"status":%q,"total":%.2f,"currency":"EUR","items":[{"sku":%q,"quantity":%d}]}`,
			100_000+n, pick(r, "placed", "paid", "shipped"), 5+200*r.Float64(), pick(r, "notebook", "fountain-pen", "ink", "envelopes"), 1+r.IntN(4)),
		Headers: []kgo.RecordHeader{{Key: "source", Value: []byte(pick(r, "web", "ios", "android"))}, {Key: "trace-id", Value: fmt.Appendf(nil, "%016x", r.Uint64())}},
	}
}

func pageView(r *rand.Rand, _ int) *kgo.Record {
	return &kgo.Record{Value: fmt.Appendf(nil, "GET %s 200 %dms", pick(r, "/", "/cart", "/checkout", "/search?q=ink", "/products/notebook"), 3+r.IntN(120))}
}

func customer(r *rand.Rand, n int) *kgo.Record {
	if n%11 == 10 {
		return &kgo.Record{Key: customerKey(r)}
	}
	return &kgo.Record{Key: customerKey(r), Value: fmt.Appendf(nil, `{"city":%q,"points":%d}`, pick(r, "Lisbon", "Zürich", "Osaka", "Nairobi"), r.IntN(5000))}
}

// reading has a binary value. A first byte of 0 would look like a schema id.
func reading(r *rand.Rand, n int) *kgo.Record {
	return &kgo.Record{Key: fmt.Appendf(nil, "warehouse-%d", n%8), Value: binary.BigEndian.AppendUint64([]byte{0xff, 0xff}, r.Uint64())}
}

// shipment has a long as its key and MessagePack as its value, which the console decodes without a schema registry.
func shipment(r *rand.Rand, n int) *kgo.Record {
	v := msgp.AppendString(msgp.AppendString(msgp.AppendMapHeader(nil, 3), "status"), pick(r, "packed", "shipped", "delivered"))
	v = msgp.AppendInt(msgp.AppendString(v, "grams"), 50+r.IntN(5000))
	v = msgp.AppendMapStrStr(msgp.AppendString(v, "to"), map[string]string{"city": pick(r, "Lisbon", "Zürich", "Osaka", "Nairobi")})
	return &kgo.Record{Key: binary.BigEndian.AppendUint64(nil, uint64(100_000+n)), Value: v}
}

func payment(r *rand.Rand, n int) *kgo.Record {
	return &kgo.Record{Topic: "payments", Key: customerKey(r), Value: fmt.Appendf(nil, `{"payment":%d,"amount":%.2f}`, n, 5+200*r.Float64())}
}
