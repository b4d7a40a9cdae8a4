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
	target *site
	failed chan struct{} // gets a token when an append fails, as it does after the target has restarted
	turn   chan struct{} // holds a token while the fields below are in use

	sink    transfer.Sink // its End is the offset up to which values is read
	values  map[string]string
	current bool // nothing has failed since it was read
}

func newStateLog(target *site) *stateLog {
	return &stateLog{target: target, failed: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
}

// A table is the content of the state log during one read or update.
type table struct {
	values  map[string]string
	changes map[string]string // an empty value deletes
	err     error
}

// get returns the zero value for a key that is not set.
func get[T any](t *table, key string) (value T) {
	if text, set := t.values[key]; set {
		if err := json.Unmarshal([]byte(text), &value); err != nil {
			t.err = fmt.Errorf("the record %q of topic %s: %w", key, metadata.MirrorTopic, err)
		}
	}
	return value
}

// set deletes the key if the value is nil or has no fields.
func (t *table) set(key string, value any) {
	encoded, err := json.Marshal(value)
	t.err = cmp.Or(t.err, err)
	text := string(encoded)
	if text == "null" || text == "{}" {
		text = ""
	}
	if text != t.values[key] {
		t.changes[key] = text
	}
}

// read calls see with the newest content, which is empty if there is no state log.
func (l *stateLog) read(ctx context.Context, see func(*table)) error {
	return l.inTurn(ctx, func() error {
		t := &table{}
		if err := l.catchUp(ctx); err == nil {
			t.values = l.values
		} else if !errors.Is(err, errNoStateLog) {
			return err
		}
		see(t)
		return t.err
	})
}

// update stores what change sets. It calls change again if another process has written meanwhile.
func (l *stateLog) update(ctx context.Context, change func(*table)) error {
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

func (l *stateLog) updateOnce(ctx context.Context, change func(*table)) error {
	if !l.current {
		if err := l.catchUp(ctx); err != nil {
			return err
		}
	}
	t := &table{values: l.values, changes: map[string]string{}}
	change(t)
	if t.err != nil || len(t.changes) == 0 {
		return t.err
	}
	batches, err := encodeChanges(t.changes, l.sink.End)
	if err != nil {
		return err
	}
	sink := l.sink
	if err := l.target.quick.Send(ctx, l.target.limit, []transfer.Write{{To: &sink, Batches: batches}}); err != nil {
		l.current = false
		signal(l.failed)
		return l.target.blame(err)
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
	c := l.target.quick
	log, err := l.locate(ctx)
	if err != nil {
		return err
	}
	start, startErr := c.ListOffset(ctx, log, client.LogStart)
	end, endErr := c.ListOffset(ctx, log, client.HighWatermark)
	if err := cmp.Or(startErr, endErr); err != nil {
		return l.target.blame(err)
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
			return l.target.blame(err)
		}
		if r == nil {
			l.sink.End, l.current = batches.Offset, true
			return nil
		}
		l.apply(string(r.Key), string(r.Value))
	}
}

func (l *stateLog) locate(ctx context.Context) (transfer.Log, error) {
	v, err := l.target.quick.AnyBroker().View(ctx, metadata.MirrorTopic)
	if err == nil && v.ClusterID != l.target.id {
		return transfer.Log{}, fmt.Errorf("the target's address now leads to cluster %s", v.ClusterID)
	}
	if err == nil && v.Topics[metadata.MirrorTopic] != nil {
		err = client.BrokerError(v.Topics[metadata.MirrorTopic].ErrorCode, new(""))
	}
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return transfer.Log{}, errNoStateLog
	}
	if err != nil {
		return transfer.Log{}, l.target.blame(transfer.RequestError(err, "reading topic %s, which needs Read on it", metadata.MirrorTopic))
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
	return l.target.createTopics(ctx, transfer.NewTopic(metadata.MirrorTopic, 1, min(l.target.brokers, replicasMax), configs))
}
