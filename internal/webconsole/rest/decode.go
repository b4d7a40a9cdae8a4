package rest

import (
	"cmp"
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
	JSON     string       `json:"json,omitempty"`
	Error    string       `json:"error,omitempty"`
}

// viewDecoded has at most bytesMax of the JSON. It is nil if the bytes are to be shown as they are.
func viewDecoded(d serde.Decoded, bytesMax int) *decodedView {
	if d.Format == "" || d.Format == serde.JSON && d.SchemaID == 0 && d.Err == nil {
		return nil
	}
	v := &decodedView{Format: d.Format, SchemaID: d.SchemaID, JSON: string(d.JSON[:min(len(d.JSON), bytesMax)])}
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
	d := &decoding{registry: c.node.Schemas, topic: topic, key: serde.Format(c.choice("keyFormat", serde.Formats...)), value: serde.Format(c.choice("valueFormat", serde.Formats...))}
	d.ctx, d.end = context.WithTimeout(c.ctx, registryWait)
	return d
}

// decode decodes the key or the value of a record that is not a transaction marker.
func (d *decoding) decode(e record.Entry, r *record.Record, isKey bool) serde.Decoded {
	if isControl(e) {
		return serde.Decoded{}
	}
	f, format := serde.Field{Topic: d.topic, Data: r.Value, Key: r.Key, IsKey: isKey}, d.value
	if isKey {
		f.Data, format = r.Key, d.key
	}
	for _, h := range r.Headers {
		if h.Key == serde.SchemaHeader(isKey) {
			f.Header = h.Value
		}
	}
	return d.registry.Decode(d.ctx, f, format)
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

// encodeRecord turns JSON into the bytes of a subject's latest schema, for the produce form.
func encodeRecord(c *call) (any, error) {
	var body struct{ Subject, Message, JSON string }
	_, err := c.topic()
	if err = cmp.Or(err, c.decode(&body)); err != nil {
		return nil, err
	}
	if c.node.Schemas == nil {
		return nil, badRequest("no schema registry is configured: set console.schema.registry.url on every broker")
	}
	e, err := c.node.Schemas.Encoder(c.ctx, body.Subject, body.Message)
	if err != nil {
		return nil, badRequest("%v", err)
	}
	data, err := e.Encode([]byte(body.JSON))
	if err != nil {
		return nil, badRequest("%v", err)
	}
	return map[string]any{"bytes": data, "schemaId": e.ID, "version": e.Version, "format": e.Format}, nil
}
