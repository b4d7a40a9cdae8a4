package rest

import (
	"context"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/storage"
)

// registryWait bounds how long one request waits for schemas. With stepTime it stays below gatherTimeout.
const registryWait = 2 * time.Second

// A decodedView is a key or value as JSON. The JSON is a string, so that a browser does not round its numbers.
type decodedView struct {
	Format   serde.Format `json:"format"`
	SchemaID int          `json:"schemaId,omitempty"`
	Message  string       `json:"message,omitempty"`
	JSON     string       `json:"json,omitempty"`
	Error    string       `json:"error,omitempty"`
}

// viewDecoded has at most bytesMax of the JSON. It is nil if the bytes are to be shown as they are.
func viewDecoded(d serde.Decoded, bytesMax int) *decodedView {
	if d.Format == "" || d.Format == serde.JSON && d.SchemaID == 0 && d.Err == nil {
		return nil
	}
	v := &decodedView{Format: d.Format, SchemaID: d.SchemaID, Message: d.Message, JSON: string(d.JSON[:min(len(d.JSON), bytesMax)])}
	if d.Err != nil {
		v.Error = d.Err.Error()
	}
	return v
}

// A decoding is the formats that one request asks for. Call end after its use.
type decoding struct {
	registry   *serde.Registry
	topic      string
	key, value serde.Format
	ctx        context.Context
	end        context.CancelFunc
}

func (c *call) decoding(topic string) *decoding {
	d := &decoding{registry: c.node.Schemas(), topic: topic}
	d.key, d.value = serde.Format(c.choice("keyFormat", serde.Formats...)), serde.Format(c.choice("valueFormat", serde.Formats...))
	d.ctx, d.end = context.WithTimeout(c.ctx, registryWait)
	return d
}

// decode decodes the key or the value of a record that is not a transaction marker.
func (d *decoding) decode(e record.Entry, r *record.Record, isKey bool) serde.Decoded {
	if isControl(e) {
		return serde.Decoded{}
	}
	return d.registry.Decode(d.ctx, fieldOf(d.topic, r, isKey), d.format(isKey))
}

func (d *decoding) format(isKey bool) serde.Format {
	if isKey {
		return d.key
	}
	return d.value
}

func fieldOf(topic string, r *record.Record, isKey bool) serde.Field {
	f := serde.Field{Topic: topic, Data: r.Value, Key: r.Key, IsKey: isKey}
	if isKey {
		f.Data = r.Key
	}
	for _, h := range r.Headers {
		if h.Key == serde.SchemaHeader(isKey) {
			f.Header = h.Value
		}
	}
	return f
}

func isControl(e record.Entry) bool { return e.Magic() == 2 && e.Batch().IsControl() }

// The states of a transactional record that is not committed.
const (
	transactionOpen    = "open"
	transactionAborted = "aborted"
)

// transactionOf returns the state of a batch's transaction, or "" if the batch is committed or needs no commit.
func transactionOf(l ledLog, e record.Entry) (string, error) {
	if e.Magic() < 2 || !e.Batch().IsTransactional() || isControl(e) {
		return "", nil
	}
	b := e.Batch()
	// In this order, a transaction that is aborted in between counts as one or the other.
	if p, ok := l.Producers().Get(b.ProducerID()); ok && p.CurrentTxnStart >= 0 && p.CurrentTxnStart <= b.BaseOffset() {
		return transactionOpen, nil
	}
	at := max(b.BaseOffset(), l.StartOffset())
	aborted, err := l.AbortedTransactions(at, at+1)
	if slices.ContainsFunc(aborted, func(a storage.AbortedTransaction) bool { return a.ProducerID == b.ProducerID() }) {
		return transactionAborted, nil
	}
	return "", err
}
