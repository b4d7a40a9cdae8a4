package client

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A Producer writes to one topic as Java's producer does: it waits for the topic, checks record sizes, and
// continues when the topic is deleted and recreated. franz-go alone fails every record from then on.
type Producer struct {
	Config        *ProducerConfig
	Client        *kgo.Client
	transactional bool // such records are never resent: their transaction must fail

	// sending is held while records are handed to cl, so that resent records stay ahead of new ones. It is taken before mu.
	sending sync.Mutex
	known   bool // the topic was found
	id      [16]byte
	denied  error // of the request for a producer id

	mu        sync.Mutex
	stranded  []strandedRecord // in order of failure
	resending chan struct{}    // closed when the resend goroutine ends; nil if none runs
}

// A strandedRecord failed because its topic is gone.
type strandedRecord struct {
	rec  *kgo.Record
	done func(*kgo.Record, error)
	err  error
}

// NewProducer creates a producer. more overrides the configured options.
func (p *ProducerConfig) NewProducer(more ...kgo.Opt) (*Producer, error) {
	if p.Acks == kgo.NoAck() {
		more = append(more, kgo.WithHooks(&refreshOnDisconnect{}))
	}
	cl, err := p.NewClient(more...)
	if err != nil {
		return nil, err
	}
	return &Producer{Config: p, Client: cl, transactional: cl.OptValues(kgo.TransactionalID)[1].(bool)}, nil
}

// refreshOnDisconnect refreshes metadata when a connection closes, which is how a broker reports an error with acks=0.
type refreshOnDisconnect struct{ cl *kgo.Client }

func (h *refreshOnDisconnect) OnNewClient(cl *kgo.Client) { h.cl = cl }

func (h *refreshOnDisconnect) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) {
	h.cl.ForceMetadataRefresh()
}

// Send sends a record and calls done once with the result. done must not call send.
func (p *Producer) Send(ctx context.Context, rec *kgo.Record, done func(*kgo.Record, error)) {
	p.sending.Lock()
	defer p.sending.Unlock()
	if err := p.check(rec); err != nil {
		done(rec, err)
		return
	}
	p.produce(ctx, rec, done)
}

func (p *Producer) produce(ctx context.Context, rec *kgo.Record, done func(*kgo.Record, error)) {
	p.Client.Produce(ctx, rec, func(rec *kgo.Record, err error) {
		switch {
		case err == nil:
			done(rec, nil)
		case p.transactional || !topicGone(err):
			done(rec, p.describe(rec, err))
		default:
			p.mu.Lock()
			defer p.mu.Unlock()
			p.stranded = append(p.stranded, strandedRecord{rec, done, err})
			if p.resending == nil {
				p.resending = make(chan struct{})
				go p.resend(ctx) // flush waits for it
			}
		}
	})
}

// resend sends the stranded records to the topic's successor, or fails them if none appears within max.block.ms.
func (p *Producer) resend(ctx context.Context) {
	p.sending.Lock()
	defer p.sending.Unlock()
	for {
		err := p.Client.Flush(ctx)
		p.mu.Lock()
		stranded := p.stranded
		p.stranded = nil
		if len(stranded) == 0 {
			close(p.resending)
			p.resending = nil
			p.mu.Unlock()
			return
		}
		p.mu.Unlock()
		old, topic := p.id, stranded[0].rec.Topic
		if err == nil {
			err = p.awaitTopic(topic)
		}
		if p.id != old { // purging the same topic would reuse sequence numbers
			p.Client.PurgeTopicsFromClient(topic)
		}
		for _, s := range stranded {
			if p.id != old {
				p.produce(ctx, s.rec, s.done)
			} else {
				s.done(s.rec, p.describe(s.rec, cmp.Or(err, s.err)))
			}
		}
	}
}

// Flush waits until every record has its result.
func (p *Producer) Flush(ctx context.Context) error {
	err := p.Client.Flush(ctx)
	p.mu.Lock()
	resending := p.resending
	p.mu.Unlock()
	if err != nil || resending == nil {
		return err
	}
	select {
	case <-resending:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// check is what Java's producer does before it takes a record: it waits for the topic, and looks at the size.
func (p *Producer) check(rec *kgo.Record) error {
	if !p.known {
		if err := p.awaitTopic(rec.Topic); err != nil {
			return err
		}
		p.known, p.denied = true, p.requestID()
	}
	if p.denied != nil {
		return p.describe(rec, p.denied)
	}
	size := RecordSizeMax(rec)
	if size > p.Config.MaxRequest {
		return NewError(kerr.MessageTooLarge,
			"The message is %d bytes when serialized which is larger than %d, which is the value of the max.request.size configuration.",
			size, p.Config.MaxRequest)
	}
	if size > p.Config.BufferMemory {
		return NewError(kerr.MessageTooLarge,
			"The message is %d bytes when serialized which is larger than the total memory buffer "+
				"you have configured with the buffer.memory configuration.", size)
	}
	return nil
}

// requestID returns a denial of the producer id. franz-go can overlook a topic's first records when it fails those that it has
// buffered, and they would wait for their timeout. Other errors are left to its retries.
func (p *Producer) requestID() error {
	if p.transactional {
		return nil
	}
	ctx, cancel := context.WithTimeout(p.Client.Context(), min(p.Config.MaxBlock, 2*time.Second)) // a denial comes at once
	defer cancel()
	if _, _, err := p.Client.ProducerID(ctx); errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return err
	}
	return nil
}

// awaitTopic asks for a topic until it is there, which creates it where brokers allow that, for max.block.ms at most.
func (p *Producer) awaitTopic(topic string) error {
	ctx, cancel := context.WithTimeout(p.Client.Context(), p.Config.MaxBlock)
	defer cancel()
	if !p.known && p.Config.dial.encrypts { // a request would retry for long if a listener without TLS closes each connection
		if err := CheckLogin(ctx, p.Client); err != nil {
			return err
		}
	}
	req := NewMetadataRequest([]string{topic})
	req.AllowAutoTopicCreation = true
	err := Retry{Every: min(max(p.Config.RetryBackoff, time.Millisecond), time.Second)}.Do(ctx, func() error {
		resp, err := req.RequestWith(ctx, p.Client)
		if e := loginFailure(ctx, p.Client, err); e != nil {
			return e
		}
		if err == nil && len(resp.Topics) == 1 {
			switch code := resp.Topics[0].ErrorCode; code {
			case 0, kerr.LeaderNotAvailable.Code:
				if len(resp.Topics[0].Partitions) > 0 {
					p.id = resp.Topics[0].TopicID
					return nil
				}
			case kerr.InvalidTopicException.Code:
				return NewError(kerr.InvalidTopicException, "Invalid topics: [%s]", topic)
			case kerr.TopicAuthorizationFailed.Code:
				return NewError(kerr.TopicAuthorizationFailed, "Not authorized to access topics: [%s]", topic)
			}
		}
		return Transient(kerr.UnknownTopicOrPartition)
	})
	if IsTransient(err) {
		return NewError(kerr.RequestTimedOut, "Topic %s not present in metadata after %d ms.", topic, p.Config.MaxBlock.Milliseconds())
	}
	return err
}

// describe adds to an error of franz-go's producer the partition and the limit that was reached.
func (p *Producer) describe(rec *kgo.Record, err error) error {
	switch {
	case errors.Is(err, kgo.ErrRecordRetries): // franz-go does not say which of the two it was; other error codes arrive as themselves
		return NewError(kgo.ErrRecordRetries,
			"The leader of %s-%d changed or the connection to it failed, and no retry is left (retries=%d).",
			rec.Topic, rec.Partition, p.Config.Retries)
	case errors.Is(err, kgo.ErrRecordTimeout), errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return NewError(kerr.RequestTimedOut, "Expiring 1 record(s) for %s-%d:%d ms has passed since batch creation",
			rec.Topic, rec.Partition, p.Config.DeliveryTimeout.Milliseconds())
	}
	return AsError(err)
}

// RecordSizeMax is the most that a batch of this one record takes: Java's estimate, which users see in its error.
func RecordSizeMax(rec *kgo.Record) int64 {
	const batchOverhead, recordOverheadMost = 61, 21
	field := func(b []byte) int64 {
		if b == nil {
			return 1
		}
		return varintSize(int64(len(b))) + int64(len(b))
	}
	size := batchOverhead + recordOverheadMost + field(rec.Key) + field(rec.Value) + varintSize(int64(len(rec.Headers)))
	for _, h := range rec.Headers {
		size += varintSize(int64(len(h.Key))) + int64(len(h.Key)) + field(h.Value)
	}
	return size
}

// varintSize is how many bytes a number takes, zigzag encoded.
func varintSize(n int64) int64 {
	size := int64(1)
	for z := uint64(n<<1) ^ uint64(n>>63); z >= 0x80; z >>= 7 {
		size++
	}
	return size
}
