package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

// stateBatchBytes is the size at which a batch of the state log is closed.
const stateBatchBytes = 256 << 10

var errNoStateLog = errors.New("the target has no topic " + metadata.MirrorTopic)

// A stateLog is a table in metadata.MirrorTopic. An append names the end that it expects, so each update has seen all earlier ones.
type stateLog struct {
	target *Site
	Failed chan struct{} // gets a token when an append fails, as it does after the target has restarted
	turn   chan struct{} // holds a token while the fields below are in use

	sink    transfer.Sink // its End is the offset up to which values is read
	values  map[string]string
	current bool // nothing has failed since it was read
}

func newStateLog(target *Site) *stateLog {
	return &stateLog{target: target, Failed: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
}

// A Table is the content of the state log during one read or update.
type Table struct {
	Values  map[string]string
	changes map[string]string // an empty value deletes
	Err     error
}

// Get returns the zero value for a key that is not set.
func Get[T any](t *Table, key string) (value T) {
	if text, set := t.Values[key]; set {
		if err := json.Unmarshal([]byte(text), &value); err != nil {
			t.Err = fmt.Errorf("the record %q of topic %s: %w", key, metadata.MirrorTopic, err)
		}
	}
	return value
}

// Set deletes the key if the value is nil or has no fields.
func (t *Table) Set(key string, value any) {
	encoded, err := json.Marshal(value)
	t.Err = cmp.Or(t.Err, err)
	text := string(encoded)
	if text == "null" || text == "{}" {
		text = ""
	}
	if text != t.Values[key] {
		t.changes[key] = text
	}
}

// Read calls see with the newest content, which is empty if there is no state log.
func (l *stateLog) Read(ctx context.Context, see func(*Table)) error {
	return l.inTurn(ctx, func() error {
		t := &Table{}
		if err := l.catchUp(ctx); err == nil {
			t.Values = l.values
		} else if !errors.Is(err, errNoStateLog) {
			return err
		}
		see(t)
		return t.Err
	})
}

// Update stores what change sets. It calls change again if another process has written meanwhile.
func (l *stateLog) Update(ctx context.Context, change func(*Table)) error {
	const attempts = 3
	return l.inTurn(ctx, func() (err error) {
		for range attempts {
			if err = l.updateOnce(ctx, change); !errors.Is(err, kerr.OffsetNotAvailable) {
				break
			}
		}
		if errors.Is(err, errNoStateLog) {
			return cmp.Or(l.create(ctx), client.Transient(err))
		}
		return err
	})
}

func (l *stateLog) inTurn(ctx context.Context, work func() error) error {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
		return work()
	case <-ctx.Done():
		return client.Transient(context.Cause(ctx))
	}
}

func (l *stateLog) updateOnce(ctx context.Context, change func(*Table)) error {
	if !l.current {
		if err := l.catchUp(ctx); err != nil {
			return err
		}
	}
	t := &Table{Values: l.values, changes: map[string]string{}}
	change(t)
	if t.Err != nil || len(t.changes) == 0 {
		return t.Err
	}
	batches, err := encodeChanges(t.changes, l.sink.End)
	if err != nil {
		return err
	}
	sink := l.sink
	if err := l.target.Quick.Send(ctx, l.target.Limit, []transfer.Write{{To: &sink, Batches: batches}}); err != nil {
		l.current = false
		Signal(l.Failed)
		return l.target.Blame(err)
	}
	l.sink = sink
	for key, value := range t.changes {
		l.apply(key, value)
	}
	return nil
}

func (l *stateLog) apply(key, value string) {
	if value == "" {
		delete(l.values, key)
	} else {
		l.values[key] = value
	}
}

func encodeChanges(changes map[string]string, offset int64) (batches []byte, err error) {
	for keys := slices.Sorted(maps.Keys(changes)); len(keys) > 0 && err == nil; {
		b := record.NewBuilder()
		b.BaseOffset, b.Codec = record.Offset(offset), record.Snappy
		for size := 0; len(keys) > 0 && size < stateBatchBytes; keys = keys[1:] {
			r := record.Record{Key: []byte(keys[0]), Timestamp: time.Now().UnixMilli()}
			if value := changes[keys[0]]; value != "" {
				r.Value = []byte(value)
			}
			b.Add(r)
			size += len(r.Key) + len(r.Value)
			offset++
		}
		batches, err = b.Batch(batches)
	}
	return batches, err
}

// catchUp reads what others have appended.
func (l *stateLog) catchUp(ctx context.Context) error {
	l.current = false
	c := l.target.Quick
	log, err := l.locate(ctx)
	if err != nil {
		return err
	}
	start, startErr := c.ListOffset(ctx, log, client.LogStart)
	end, endErr := c.ListOffset(ctx, log, client.HighWatermark)
	if err := cmp.Or(startErr, endErr); err != nil {
		return l.target.Blame(err)
	}
	if log != l.sink.Log || end < l.sink.End || start > l.sink.End {
		l.sink = transfer.Sink{Log: log, Origin: string(private.Mirroring), End: start}
		l.values = map[string]string{}
	}
	batches := c.ReadLog(log, l.sink.End, end, nil)
	records := transfer.RecordReader{From: l.sink.End, Batches: batches.Next}
	for {
		r, err := records.Next(ctx)
		if err != nil {
			return l.target.Blame(err)
		}
		if r == nil {
			l.sink.End, l.current = batches.Offset, true
			return nil
		}
		l.apply(string(r.Key), string(r.Value))
	}
}

func (l *stateLog) locate(ctx context.Context) (transfer.Log, error) {
	v, err := l.target.Quick.AnyBroker().View(ctx, metadata.MirrorTopic)
	if err == nil && v.ClusterID != l.target.ID {
		return transfer.Log{}, fmt.Errorf("the target's address now leads to cluster %s", v.ClusterID)
	}
	if err == nil && v.Topics[metadata.MirrorTopic] != nil {
		err = client.BrokerError(v.Topics[metadata.MirrorTopic].ErrorCode, new(""))
	}
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return transfer.Log{}, errNoStateLog
	}
	if err != nil {
		return transfer.Log{}, l.target.Blame(transfer.RequestError(err, "reading topic %s, which needs Read on it", metadata.MirrorTopic))
	}
	return transfer.LogIn(v, client.TopicPartition{Topic: metadata.MirrorTopic})
}

func (l *stateLog) create(ctx context.Context) error {
	const replicasMax = 3
	readOnly, err := private.Mirror{State: private.Mirroring, Revision: 1}.Encode()
	if err != nil {
		return err
	}
	configs := map[string]string{
		metadata.MirrorConfig: readOnly, "cleanup.policy": "compact", "segment.bytes": "4194304", "min.compaction.lag.ms": "0",
		"flush.messages": "1",
	}
	return l.target.CreateTopics(ctx, transfer.NewTopic(metadata.MirrorTopic, 1, min(l.target.Brokers, replicasMax), configs))
}
