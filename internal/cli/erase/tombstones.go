package erase

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/writer"
)

// A tombstone is for a partition that has its key.
type tombstone struct {
	erase.Tombstone
	partition int32
}

// checkTombstones fails before the erasure if the tombstones would be refused after it.
func (e *eraseCommand) checkTombstones(ctx context.Context, r *erasedkeys.Request, tombstones []tombstone) error {
	req := client.NewMetadataRequest([]string{e.topic})
	req.IncludeTopicAuthorizedOperations = true
	resp, err := client.Call[*kmsg.MetadataResponse](ctx, e.admin, "describeTopics", req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		if t.ErrorCode == 0 && t.AuthorizedOperations&(1<<kmsg.ACLOperationWrite) == 0 {
			return fmt.Errorf("tombstones need Write on topic %s, so nothing was erased", e.topic)
		}
	}
	var all []erase.Tombstone
	for _, t := range tombstones {
		all = append(all, t.Tombstone)
	}
	if err := e.CheckTombstones(ctx, r.TopicID, all); err != nil {
		return fmt.Errorf("topic %s would not take the tombstones, so nothing was erased: %w. "+
			"Turn the validation of its keys off for the erasure, or erase without tombstones", e.topic, err)
	}
	return nil
}

func (e *eraseCommand) writeTombstones(ctx context.Context, tombstones []tombstone) error {
	if err := e.sendTombstones(ctx, tombstones); err != nil {
		return fmt.Errorf("not all tombstones were written, and a second run finds no key: "+
			"write them with quire produce --tombstone: %w", err)
	}
	fmt.Fprintf(e.out, "Wrote %s. A tombstone holds its key until delete.retention.ms has passed, and the report does not count it.\n",
		command.Count(int64(len(tombstones)), "tombstone"))
	return nil
}

// sendTombstones goes on after a refusal, because the other keys are erased too.
func (e *eraseCommand) sendTombstones(ctx context.Context, tombstones []tombstone) error {
	var refusal error
	reject := func(r *writer.Refusal) error {
		refusal = cmp.Or(refusal, r.Cause)
		return nil
	}
	w, err := writer.Open(ctx, e.admin, e.topic, writer.Options{KeepPartitions: true, Reject: reject, Patience: e.admin.APITimeout})
	if err != nil {
		return err
	}
	for i, t := range tombstones {
		r := &kgo.Record{Partition: t.partition, Key: t.Key}
		if t.KeySchema != nil {
			r.Headers = []kgo.RecordHeader{{Key: record.KeySchemaHeader, Value: t.KeySchema}}
		}
		if err := w.Write(ctx, r, int64(i)); err != nil {
			return err
		}
	}
	if err := w.Flush(ctx); err != nil {
		return err
	}
	return refusal
}
