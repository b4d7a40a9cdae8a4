package rest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/serde/table"
	"github.com/quire-log/quire/internal/storage"
)

const (
	// inflatedBytesMax bounds the decompressed size of a batch that the console reads.
	inflatedBytesMax = 32 << 20
	fetchBytes       = 128 << 10
	// remoteWait bounds the wait for one read of remote storage. With stepTime it stays below gatherTimeout.
	remoteWait = 2 * time.Second
	// A list has the start of each key and value, and of the first headers.
	previewBytes   = 512
	previewHeaders = 8
	headersMax     = 10_000
	// With whole=true, a list has all of the records up to this size.
	wholeBytesMax = 16 << 10
)

type header struct {
	Key   string `json:"key"`
	Value []byte `json:"value"`
}

type recordView struct {
	Partition  int32         `json:"partition"`
	Offset     record.Offset `json:"offset"`
	Timestamp  int64         `json:"timestamp"`
	Key        []byte        `json:"key"`
	Value      []byte        `json:"value"`
	KeyBytes   int           `json:"keyBytes"`
	ValueBytes int           `json:"valueBytes"`
	Headers    []header      `json:"headers"`
	Marker     string        `json:"marker,omitempty"` // commit or abort
	Batch      batchView     `json:"batch"`

	DecodedKey   *decodedView `json:"decodedKey,omitempty"`
	DecodedValue *decodedView `json:"decodedValue,omitempty"`
	Transaction  string       `json:"transaction,omitempty"` // open or aborted
	Cut          bool         `json:"cut,omitempty"`         // some of its bytes, headers or JSON are left out
	Cells        []table.Cell `json:"cells,omitempty"`       // with cells=true
}

type batchView struct {
	BaseOffset    record.Offset `json:"baseOffset"`
	LastOffset    record.Offset `json:"lastOffset"`
	Bytes         int           `json:"bytes"`
	Compression   string        `json:"compression"`
	LeaderEpoch   record.Epoch  `json:"leaderEpoch"`
	ProducerID    int64         `json:"producerId"`
	Transactional bool          `json:"transactional"`
}

// viewRecord copies a record, with at most bytesMax of each field.
func viewRecord(partition int32, e record.Entry, r *record.Record, bytesMax, headers int) recordView {
	cut := func(b []byte) []byte { return bytes.Clone(b[:min(len(b), bytesMax)]) }
	v := recordView{
		Partition: partition, Offset: r.Offset, Timestamp: r.Timestamp, Headers: []header{},
		Key: cut(r.Key), Value: cut(r.Value), KeyBytes: len(r.Key), ValueBytes: len(r.Value),
		Batch: batchView{e.BaseOffset(), e.LastOffset(), len(e), e.Codec().String(), e.LeaderEpoch(), -1, false},
	}
	for _, h := range r.Headers[:min(len(r.Headers), headers)] {
		v.Headers = append(v.Headers, header{string(cut([]byte(h.Key))), cut(h.Value)})
	}
	if e.Magic() < 2 {
		return v
	}
	v.Batch.ProducerID, v.Batch.Transactional = e.Batch().ProducerID(), e.Batch().IsTransactional()
	if e.Batch().IsControl() {
		v.Marker = "abort"
		if kind, err := record.ParseControlKey(r.Key); err == nil && kind == record.ControlCommit {
			v.Marker = "commit"
		}
	}
	return v
}

// withDecoded adds the JSON of the key and the value, with at most bytesMax of each.
func (v recordView) withDecoded(r *record.Record, key, value serde.Decoded, bytesMax int) recordView {
	v.DecodedKey, v.DecodedValue = viewDecoded(key, bytesMax), viewDecoded(value, bytesMax)
	v.Cut = max(len(r.Key), len(r.Value), len(key.JSON), len(value.JSON)) > bytesMax || len(r.Headers) > len(v.Headers) ||
		slices.ContainsFunc(r.Headers, func(h record.Header) bool { return max(len(h.Key), len(h.Value)) > bytesMax })
	return v
}

// fetch sends one Fetch as the caller and visits its records within [from, to) until visit returns false.
// It returns the offset at which to go on, and the bytes that it went through.
func (c *call) fetch(t *metadata.Topic, partition int32, from, to record.Offset, visit func(record.Entry, *record.Record) bool) (next record.Offset, size int, _ error) {
	batches, err := c.awaitBatches(t, partition, from, to)
	if err != nil {
		return from, 0, err
	}
	if len(batches) == 0 { // compaction left nothing up to the high watermark
		return to, 0, nil
	}
	var reader record.Reader
	for next, size = from, len(batches); next < to && size < len(batches)+inflatedBytesMax; {
		e, err := record.FirstEntry(batches)
		if err != nil && next > from { // a response may end within a batch
			break
		}
		if err == nil {
			err = cmp.Or(e.Check(), c.openBatch(&reader, e))
		}
		for err == nil && reader.Next() {
			r := reader.Record()
			if size += len(r.Key) + len(r.Value); r.Offset >= from && r.Offset < to && !visit(e, r) {
				return r.Offset + 1, size, nil
			}
		}
		if err = cmp.Or(err, reader.Err()); err != nil {
			return next, size, fmt.Errorf("cannot read the batch at offset %d: %w", next, err)
		}
		next, batches = e.LastOffset()+1, batches[len(e):]
	}
	return min(next, to), size, nil
}

// awaitBatches returns nothing only if the log has no batch from an offset on. A fetch cannot tell that: it is also empty
// while remote storage has not answered. Nor does it say why remote storage failed. So the log is asked for both.
func (c *call) awaitBatches(t *metadata.Topic, partition int32, from, to record.Offset) ([]byte, error) {
	for deadline, late := time.Now().Add(remoteWait), false; ; late = time.Now().After(deadline) {
		batches, fetchErr := c.fetchBatches(t, partition, from)
		if refusal, ok := errors.AsType[*statusError](fetchErr); len(batches) > 0 || fetchErr != nil && (!ok || refusal.Code != kerr.KafkaStorageError.Message) {
			return batches, fetchErr
		}
		l, leads := c.ledLog(t, partition)
		if !leads || l.bounds.HighWatermark < to && from+1 < to { // a search's end is an earlier high watermark
			return nil, cmp.Or(fetchErr, unavailable("the leader of %s-%d is changing: try again", t.Name, partition))
		}
		data, err := l.Read(from, storage.ReadOptions{MaxBytes: fetchBytes, Limit: l.bounds.HighWatermark, MinOneBatch: true, RemoteDeadline: deadline})
		empty := data.Size == 0
		switch data.Release(); {
		case fetchErr != nil && errors.As(err, new(*storage.RemoteError)) && !errors.Is(err, storage.ErrRemotePending):
			return nil, &statusError{status: http.StatusServiceUnavailable, Message: err.Error(), Code: kerr.KafkaStorageError.Message}
		case errors.Is(err, storage.ErrRemotePending):
			return nil, err
		case fetchErr != nil || err != nil || empty:
			return nil, cmp.Or(fetchErr, err)
		case late:
			return nil, &storage.RemoteError{Partition: l.Partition(), Offset: from, Err: storage.ErrRemotePending}
		}
	}
}

func (c *call) fetchBatches(t *metadata.Topic, partition int32, from record.Offset) ([]byte, error) {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, int64(from), fetchBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: t.Name, TopicID: t.ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(c.ctx, c.client)
	if err == nil && resp.ThrottleMillis > 0 && len(resp.Topics) == 0 { // the client has waited that time out
		resp, err = req.RequestWith(c.ctx, c.client)
	}
	if err = cmp.Or(err, c.ctx.Err()); err != nil {
		return nil, err
	}
	if len(resp.Topics) == 0 {
		return nil, cmp.Or(kafkaError(resp.ErrorCode, nil), unavailable("the fetch quota is used up: try again in %d ms", resp.ThrottleMillis))
	}
	got := resp.Topics[0].Partitions[0]
	return got.RecordBatches, kafkaError(got.ErrorCode, nil)
}

// withRecord calls use for the record of the path.
func (c *call) withRecord(use func(t *metadata.Topic, partition int32, e record.Entry, r *record.Record) (any, error)) (any, error) {
	t, n, err := c.partition()
	if err = cmp.Or(err, c.invalid); err != nil {
		return nil, err
	}
	offset, err := strconv.ParseUint(c.path("offset"), 10, 62)
	if err != nil {
		return nil, badRequest("%.40q is not an offset", c.path("offset"))
	}
	var result any
	failure := notFound("%s-%d has no record at offset %d%s", t.Name, n, offset, c.whyAbsent(t, n, record.Offset(offset)))
	_, _, err = c.fetch(t, n, record.Offset(offset), record.Offset(offset+1), func(e record.Entry, r *record.Record) bool {
		result, failure = use(t, n, e, r)
		return false
	})
	return result, cmp.Or(err, failure)
}

// whyAbsent returns the end of the sentence that a partition has no record at an offset.
func (c *call) whyAbsent(t *metadata.Topic, partition int32, offset record.Offset) string {
	l, leads := c.ledLog(t, partition)
	if !leads {
		return ""
	}
	if offset >= l.bounds.HighWatermark {
		return " yet"
	}
	if names := l.removers(); names != nil {
		return "; " + strings.Join(names, " or ") + " may have removed it"
	}
	return ""
}

func readRecord(c *call) (any, error) {
	d, withCells := c.decoding(c.path("topic")), c.flag("cells")
	defer d.end()
	return c.withRecord(func(t *metadata.Topic, n int32, e record.Entry, r *record.Record) (_ any, err error) {
		if err := c.claim.growTo(c.ctx, recordCopies*int64(len(r.Key)+len(r.Value))); err != nil {
			return nil, err
		}
		v := viewRecord(n, e, r, inflatedBytesMax, headersMax).withDecoded(r, d.decode(e, r, true), d.decode(e, r, false), inflatedBytesMax)
		l, leads := c.ledLog(t, n)
		if !leads {
			return nil, unavailable("the leader of %s-%d is changing: try again", t.Name, n)
		}
		if v.Transaction, err = transactionOf(l, e); err != nil || !withCells {
			return v, err
		}
		views := []recordView{v}
		err = c.addCells(views)
		return views[0], err
	})
}
