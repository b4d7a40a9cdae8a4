package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// Produce, versions 3-13. Versions 0-2 are refused but advertised, because librdkafka before 2.11.1 would otherwise not compress.
//
//	v3   transactional id; one batch of magic 2 per partition
//	v5   log start offset in the response
//	v7   zstd
//	v8   errors of single records, and a message
//	v9   flexible
//	v10  a refused partition names its leader (tag 0), and the response has that node's endpoint (tag 0)
//	v12  transactions v2
//	v13  topic ids instead of names
//
// The request is walked twice in place: to validate it and to append. Nothing is kept per record,
// and nothing is allocated per request.
//
// Unlike in Kafka, a partition with null records gets INVALID_RECORD, and a full disk does not stop the broker: writes get
// KAFKA_STORAGE_ERROR until there is free space.
const (
	produceMin         = 3
	produceZstdMin     = 7
	produceErrorsMin   = 8
	produceLeadersMin  = 10
	produceTopicIDsMin = 13
)

// requestPartitionsMax bounds the partitions of one produce or fetch. Each costs this node a few hundred bytes and an entry in the
// response, but costs the client as few as five bytes.
const requestPartitionsMax = 1 << 18

var errManyPartitions = fmt.Errorf("the request has more than %d partitions", requestPartitionsMax)

// A produceWalk iterates over the topics and partitions of a request, in place.
type produceWalk struct {
	r       wire.Reader
	version int16

	transactionalID string
	transactional   bool // has a transactional id
	acks            int16
	timeoutMs       int32

	topics, partitions int // how many topics remain, and how many partitions of the current topic
	topic              string
	id                 kmeta.UUID
	partition          int32
	records            []byte // nil if the field is null
}

func walkProduce(req *wire.Request) produceWalk {
	w := produceWalk{r: req.Reader(), version: req.Version}
	w.transactionalID, w.transactional = w.r.NullableString()
	w.acks = w.r.Int16()
	w.timeoutMs = w.r.Int32()
	w.topics = w.r.ArrayLen(w.topicMin())
	return w
}

func (w *produceWalk) topicMin() int {
	if w.version >= produceTopicIDsMin {
		return 16 + 1
	}
	return 1 + 1
}

func (w *produceWalk) nextTopic() bool {
	if w.topics == 0 {
		w.r.Tags(nil)
		return false
	}
	w.topics--
	if w.version >= produceTopicIDsMin {
		w.id = w.r.UUID()
	} else {
		w.topic = w.r.String()
	}
	w.partitions = w.r.ArrayLen(4 + 1)
	return w.r.Err() == nil
}

func (w *produceWalk) nextPartition() bool {
	if w.partitions == 0 || w.r.Err() != nil {
		w.r.Tags(nil)
		return false
	}
	w.partitions--
	w.partition = w.r.Int32()
	w.records = w.r.NullableBytes()
	w.r.Tags(nil)
	return w.r.Err() == nil
}

// produced is the result for one partition of a request.
type produced struct {
	partition *replica.Partition
	ack       replica.Ack // pending until the batch may be acknowledged
	index     int32       // the partition's number
	code      int16
	err       error // the append's error, for the record error messages
	base      int64
	time      int64
	logStart  int64
}

// A producedTopic is a topic as the request names it.
type producedTopic struct {
	name       string
	id         kmeta.UUID
	partitions int
}

// A produceState is the pooled state of a request in progress.
type produceState struct {
	version    int16
	flexible   bool
	leaderOnly bool // acks=1
	throttleMs int32
	topics     []producedTopic
	results    []produced
	checks     []txnCheck // one for each partition, in order; empty if no batch is transactional
	schemas    schemaValidator
	body       wire.Body
	free       func()
}

var produceStates sync.Pool

func newProduceState() *produceState {
	if s, _ := produceStates.Get().(*produceState); s != nil {
		return s
	}
	s := &produceState{}
	s.free = func() {
		clear(s.results)
		clear(s.checks)
		clear(s.topics)
		s.topics = s.topics[:0]
		s.results = s.results[:0]
		s.checks = s.checks[:0]
		s.body.Reset()
		produceStates.Put(s)
	}
	return s
}

func (h *Data) handleProduce(ctx context.Context, req *wire.Request) wire.Response {
	if req.Version < produceMin {
		return wire.Close(fmt.Errorf("produce v%d is not supported", req.Version))
	}
	var requestCode int16
	var transactional bool
	err := panics.Contain(func() (err error) {
		requestCode, transactional, err = surveyProduce(req)
		return err
	})
	if err != nil {
		return wire.Close(fmt.Errorf("produce v%d: %w", req.Version, err))
	}
	img := h.Image()
	s := newProduceState()
	s.version, s.flexible = req.Version, req.Flexible()
	if transactional && requestCode == codeNone {
		s.checks = h.checkTransaction(ctx, req, img, s.checks)
	}
	w := walkProduce(req)
	s.leaderOnly = w.acks == 1
	s.schemas = schemaValidator{registry: h.Schemas, request: req}
	for w.nextTopic() {
		t := w.find(img)
		s.topics = append(s.topics, producedTopic{w.topic, w.id, w.partitions})
		refusal := requestCode
		if refusal == codeNone {
			refusal = topicDenial(req, img, acl.Write, w.version >= produceTopicIDsMin, w.topic, w.id)
		}
		for w.nextPartition() {
			if refusal != codeNone {
				s.results = append(s.results, failed(refusal))
			} else {
				var check txnCheck
				if transactional {
					check = s.checks[len(s.results)]
				}
				s.results = append(s.results, h.produce(ctx, req, &w, t, check, &s.schemas))
			}
			result := &s.results[len(s.results)-1]
			result.index = w.partition
			updateRefusals(req.Conn, &w, result)
		}
	}
	s.schemas = schemaValidator{} // s may outlive the request
	s.throttleMs = h.throttleProduce(req, w.acks)
	if w.acks == 0 {
		defer s.free()
		for i := range s.results {
			if r := &s.results[i]; r.code != codeNone {
				return wire.Close(fmt.Errorf("a produce with acks=0 failed with error %d (%v)", r.code, r.err))
			}
		}
		return wire.NoResponse()
	}
	if s.settle() {
		return s.respond(h.Node, req.Conn)
	}
	return s.respondWhenCommitted(ctx, h.Node, req, time.Duration(w.timeoutMs)*time.Millisecond)
}

// surveyProduce checks that the request is well-formed before anything is appended. code is an error that applies to all partitions.
func surveyProduce(req *wire.Request) (code int16, transactional bool, err error) {
	w := walkProduce(req)
	producer, producerEpoch, several := int64(-1), int16(-1), false
	if w.topics > requestPartitionsMax {
		return 0, false, errManyPartitions
	}
	partitions := 0
	for w.nextTopic() {
		for w.nextPartition() {
			partitions++
			if partitions > requestPartitionsMax {
				return 0, false, errManyPartitions
			}
			if b := w.records; transactionalBatch(b) {
				id, epoch := record.Batch(b).ProducerID(), record.Batch(b).ProducerEpoch()
				several = several || (transactional && (id != producer || epoch != producerEpoch))
				transactional, producer, producerEpoch = true, id, epoch
			}
		}
	}
	if err := w.r.Err(); err != nil {
		return 0, false, err
	}
	switch {
	case req.TooLarge:
		return codeMessageTooLarge, false, nil
	case transactional && (!w.transactional || !req.Allowed(acl.Write, acl.TransactionalID, w.transactionalID)):
		return codeTransactionalIDAuthorization, true, nil
	case several:
		return codeInvalidProducerIDMapping, true, nil
	}
	return codeNone, transactional, nil
}

// find returns the walk's current topic, or nil if it does not exist.
func (w *produceWalk) find(img *metadata.Image) *metadata.Topic {
	if w.version >= produceTopicIDsMin {
		return img.TopicByID(w.id)
	}
	return img.Topic(w.topic)
}

func failed(code int16) produced {
	return produced{code: code, base: invalidOffset, time: -1, logStart: invalidOffset}
}

// produce appends the batch of one partition. The order of the checks is Kafka's.
func (h *Data) produce(
	ctx context.Context, req *wire.Request, w *produceWalk, t *metadata.Topic, check txnCheck, schemas *schemaValidator,
) produced {
	if t == nil {
		if w.version >= produceTopicIDsMin {
			return failed(codeUnknownTopicID)
		}
		return failed(codeUnknownTopicOrPartition)
	}
	if w.partition < 0 || int(w.partition) >= len(t.Partitions) {
		return failed(codeUnknownTopicOrPartition)
	}
	batch, code := onlyBatch(w.records, w.version)
	if code != codeNone {
		return failed(code)
	}
	if w.acks < -1 || w.acks > 1 {
		return failed(codeInvalidRequiredAcks)
	}
	if check.code != codeNone {
		return failed(check.code)
	}
	if reserved(req, t.Name) {
		return failed(codeInvalidTopic)
	}
	// Look up by topic id: the topic may have been recreated since the image, and must not get records meant for its predecessor.
	p := h.Replicas.PartitionByID(t.ID, w.partition)
	if p == nil {
		return failed(codeNotLeaderOrFollower)
	}
	if check.notLeader != nil {
		return appendFailed(p, check.notLeader)
	}
	earlierCode := earlierRefusal(req.Conn, w, batch)
	a, err := p.Produce(ctx, &replica.Write{
		Request: req, Batch: batch, Acks: w.acks, Schemas: schemas, Overtakes: earlierCode != codeNone,
		Verification: check.verification, VerifiedIn: check.log,
		VerifyUnknownProducer: check.verification != nil && w.version >= produceAddsMin,
	})
	if err != nil {
		return h.produceFailed(p, err, earlierCode)
	}
	if !a.Duplicate {
		h.Observer.Produced(t, int64(len(batch)))
		req.Client().Appended(t.Name, int64(len(batch)))
		h.warnOfExpired(t.Name, batch, a.RetentionMs, req.Received)
	}
	return produced{partition: p, ack: a.Ack, base: int64(a.BaseOffset), time: a.LogAppendTime, logStart: int64(a.LogStart)}
}

// produceFailed returns the result for an error of Produce. earlierCode is that of the batch that this one would overtake.
func (h *Data) produceFailed(p *replica.Partition, err error, earlierCode int16) produced {
	switch {
	case errors.Is(err, replica.ErrInterrupted):
		return failed(codeNotLeaderOrFollower)
	case errors.Is(err, replica.ErrOvertakes):
		guard.RepeatedRefusal.LogSometimes(h.Log, slog.LevelInfo, "refused a batch, because an earlier one of its producer was refused",
			"partition", p.TopicPartition().String(), "code", earlierCode)
		r := failed(earlierCode)
		r.err = err
		return r
	}
	if invalid, ok := errors.AsType[*record.InvalidError](err); ok && invalid.ForMemory {
		guard.MemoryRefusal.WarnSometimes(h.Log, "refused a batch that is too large for the memory limit",
			"partition", p.TopicPartition().String(), "reason", invalid.Message)
	}
	return appendFailed(p, err)
}

// reserved reports whether only brokers may write to a topic, and the client id is not a broker's. As in Kafka, this only prevents
// accidents; ACLs provide the security.
func reserved(req *wire.Request, topic string) bool {
	var client string
	if req.ClientID != nil {
		client = *req.ClientID
	}
	if topic == metadata.RemoteLogMetadataTopic {
		const kafkaBroker = "__remote_log_metadata_client"
		return !peer.IsClientID(client) && !strings.HasPrefix(client, kafkaBroker)
	}
	return coordinator.IsInternalTopic(topic) && client != internalClient
}

// onlyBatch returns a partition's records as a batch, or an error code unless they are exactly one batch.
func onlyBatch(records []byte, version int16) (record.Batch, int16) {
	batch, err := record.FirstBatch(records)
	var format *record.FormatError
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, codeInvalidRecord // no batch at all
	case errors.As(err, &format):
		if len(records) >= record.MinEntry && record.Entry(records).Magic() != 2 {
			return nil, codeInvalidRecord
		}
		return nil, codeCorruptMessage
	case err != nil:
		return nil, codeCorruptMessage
	case len(batch) < len(records):
		return nil, codeInvalidRecord // more than one
	case batch.Codec() == record.Zstd && version < produceZstdMin:
		return nil, codeUnsupportedCompressionType
	}
	return batch, codeNone
}

// appendFailed returns the result of a refused append. As in Kafka, the codes that are decided before the log is looked at come
// without the log start offset.
func appendFailed(p *replica.Partition, err error) produced {
	code, _ := errorCode(err)
	r := failed(code)
	r.partition, r.err = p, err
	switch code {
	case codeUnknownTopicOrPartition, codeNotLeaderOrFollower, codeMessageTooLarge, codeRecordListTooLarge, codeCorruptMessage,
		codeKafkaStorageError:
	default:
		if log := p.Log(); log != nil {
			r.logStart = int64(log.StartOffset())
		}
	}
	return r
}
