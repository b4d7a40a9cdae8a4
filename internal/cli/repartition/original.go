package repartition

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/transfer"
)

// storeOriginal tells the cluster that the target has records of the source, so that an erasure from the source reaches it. keeps I10
func (j *job) storeOriginal(ctx context.Context) error {
	return j.retry(ctx, "marking topic "+j.Target+" as a copy", func(ctx context.Context) (err error) {
		j.isKnownCopy, err = transfer.MarkCopy(ctx, j.client, j.Source, j.Target)
		return err
	})
}

// erasedSince reports whether the source has got an erase request since it had a stamp. It is the first step of a transaction; see
// eraseclient.ProgressPrefix. keeps I12
func (j *job) erasedSince(ctx context.Context, stamp string) (bool, error) {
	if !j.isKnownCopy {
		return false, nil
	}
	empty, err := json.Marshal(state{Format: progressFormat, Run: j.run})
	if err != nil {
		return false, err
	}
	j.produce(ctx, &kgo.Record{Topic: j.progressTopic.name, Partition: statePartition, Value: empty})
	if err := j.flush(ctx); err != nil {
		return false, err
	}
	now, err := j.erasureStamp(ctx)
	return now != stamp, err
}

// erasureStamp returns the source's transfer.ErasureStamp, or "" if no erasure reaches the target.
func (j *job) erasureStamp(ctx context.Context) (stamp string, _ error) {
	if !j.isKnownCopy {
		return "", nil
	}
	err := j.retry(ctx, "looking for erasures from topic "+j.Source, func(ctx context.Context) (err error) {
		stamp, err = transfer.ErasureStamp(ctx, j.client, j.Source)
		return err
	})
	return stamp, err
}
