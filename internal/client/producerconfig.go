package client

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/record"
)

// ProducerConfig is what the tools act on of a Java producer's properties.
type ProducerConfig struct {
	Acks              kgo.Acks
	Idempotent        bool
	Codec             record.Codec
	Linger            time.Duration
	BatchSize         int64 // when the partitioner moves on; batches may grow to maxRequest
	BufferMemory      int64
	MaxRequest        int64
	MaxBlock          time.Duration
	RequestTimeout    time.Duration
	DeliveryTimeout   time.Duration
	metadataMaxAge    time.Duration
	RetryBackoff      time.Duration
	Retries           int64
	InFlight          int64
	ConnectionOptions []kgo.Opt
	dial              *dialWatch
	connect           DialFunc
}

// TransactionTimeout is transaction.timeout.ms of Java's producer.
const TransactionTimeout = time.Minute

const (
	idempotentNeedsAcks    = "Must set acks to all in order to use the idempotent producer. Otherwise we cannot guarantee idempotence."
	idempotentNeedsRetries = "Must set retries to non-zero when using the idempotent producer."
	idempotentInFlightMax  = 5
	// Below this, franz-go would refuse to make batches at all. A record's size is checked before.
	batchBytesLeast = 1 << 20
)

// ProducerConfig checks the properties as Java's producer does.
func (c Properties) ProducerConfig(observer Observer, clientID string) (*ProducerConfig, error) {
	c, err := c.Resolved()
	if err != nil {
		return nil, err
	}
	p := &ProducerConfig{}
	acks, err := c.oneOf("acks", "all", "all", "-1", "0", "1")
	if err != nil {
		return nil, err
	}
	switch acks {
	case "0":
		p.Acks = kgo.NoAck()
	case "1":
		p.Acks = kgo.LeaderAck()
	default:
		acks, p.Acks = "all", kgo.AllISRAcks()
	}
	codec, err := c.oneOf("compression.type", "none", "none", "gzip", "snappy", "lz4", "zstd")
	if err != nil {
		return nil, err
	}
	p.Codec = map[string]record.Codec{"none": record.None, "gzip": record.Gzip, "snappy": record.Snappy, "lz4": record.LZ4, "zstd": record.Zstd}[codec]
	for _, n := range []struct {
		key        string
		bits       int
		def, least int64
		to         *int64
	}{
		{"batch.size", 32, 16384, 0, &p.BatchSize},
		{"buffer.memory", 64, 32 << 20, 0, &p.BufferMemory},
		{"max.request.size", 32, 1 << 20, 0, &p.MaxRequest},
		{"retries", 32, math.MaxInt32, 0, &p.Retries},
		{"max.in.flight.requests.per.connection", 32, 5, 1, &p.InFlight},
	} {
		if *n.to, err = c.AtLeast(n.key, n.bits, n.def, n.least); err != nil {
			return nil, err
		}
	}
	for _, d := range []struct {
		key  string
		bits int
		def  int64
		to   *time.Duration
	}{
		{"linger.ms", 64, 5, &p.Linger},
		{"max.block.ms", 64, 60000, &p.MaxBlock},
		{"request.timeout.ms", 32, 30000, &p.RequestTimeout},
		{"delivery.timeout.ms", 32, 120000, &p.DeliveryTimeout},
		{"metadata.max.age.ms", 64, 300000, &p.metadataMaxAge},
		{"retry.backoff.ms", 64, 100, &p.RetryBackoff},
	} {
		if *d.to, err = c.millis(d.key, d.bits, d.def); err != nil {
			return nil, err
		}
	}
	if p.DeliveryTimeout < p.Linger+p.RequestTimeout {
		if c.Has("delivery.timeout.ms") {
			return nil, NewError(ErrConfig, "delivery.timeout.ms should be equal to or larger than linger.ms + request.timeout.ms")
		}
		p.DeliveryTimeout = p.Linger + p.RequestTimeout
	}
	// Idempotence is the default, and gives way to what excludes it unless it was asked for.
	if p.Idempotent, err = c.Bool("enable.idempotence", true); err != nil {
		return nil, err
	}
	if p.Idempotent {
		complaint := ""
		switch {
		case p.Retries == 0:
			complaint = idempotentNeedsRetries
		case acks != "all":
			complaint = idempotentNeedsAcks
		case p.InFlight > idempotentInFlightMax:
			complaint = fmt.Sprintf("Must set max.in.flight.requests.per.connection to at most %d to use the idempotent producer.", idempotentInFlightMax)
		}
		if complaint != "" && c.Has("enable.idempotence") {
			return nil, &Error{Kind: ErrConfig, Message: complaint}
		}
		p.Idempotent = complaint == ""
	}
	if c["transactional.id"] != "" {
		return nil, NewError(errors.ErrUnsupported, "transactional.id: this tool does not write transactions")
	}
	if p.ConnectionOptions, p.dial, err = c.ConnectionOptions(observer, clientID); err == nil {
		p.connect, err = c.Dialer()
	}
	if err != nil {
		return nil, &Error{Kind: ErrSetup, Message: "Failed to construct kafka producer", Cause: err}
	}
	return p, nil
}

// NewClient makes the producer; more options override its own. Every record is already known to be small enough.
func (p *ProducerConfig) NewClient(more ...kgo.Opt) (*kgo.Client, error) {
	batchMax := int32(max(p.MaxRequest, batchBytesLeast))
	opts := append(p.ConnectionOptions,
		kgo.AllowAutoTopicCreation(),
		kgo.AlwaysRetryEOF(), // as in Java; franz-go would take a broker that crashes before its first response for a missing login
		kgo.RequiredAcks(p.Acks),
		kgo.ProducerBatchCompression(kgo.NoCompression()), // producerConn compresses
		kgo.ProducerLinger(min(p.Linger, time.Minute)),    // franz-go takes no more; it is flushed at the end anyway
		kgo.ProducerBatchMaxBytes(batchMax),
		kgo.BrokerMaxWriteBytes(max(batchMax, 100<<20)),
		kgo.MaxBufferedBytes(int(cmp.Or(p.BufferMemory, 1))),
		kgo.MaxBufferedRecords(1<<20),
		kgo.RecordPartitioner(kgo.UniformBytesPartitioner(int(max(p.BatchSize, 1)), true, true, nil)),
		kgo.RecordRetries(int(min(p.Retries, math.MaxInt32))),
		kgo.RecordDeliveryTimeout(max(p.DeliveryTimeout, time.Second)),
		kgo.ProduceRequestTimeout(max(p.RequestTimeout, 100*time.Millisecond)),
		kgo.MetadataMaxAge(max(p.metadataMaxAge, time.Second)),
		kgo.MetadataMinAge(min(max(p.RetryBackoff, 10*time.Millisecond), time.Second)),
	)
	if !p.Idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(int(p.InFlight)))
	}
	if p.Codec != record.None || !p.Idempotent {
		opts = append(opts, kgo.Dialer(dialProducer(p.connect, p.Codec)))
	}
	cl, err := kgo.NewClient(append(opts, more...)...)
	if err != nil {
		return nil, &Error{Kind: ErrSetup, Message: "Failed to construct kafka producer", Cause: err}
	}
	return cl, nil
}
