package backup

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

// If a loss takes a commit marker, the partition aborts the records that the transaction wrote before the loss. So those are lost too,
// and the partition itself is their copy.

// firstUncommitted returns an offset from which the partition has all transactions that were open at offset and are not committed.
func (r *lossRestore) firstUncommitted(ctx context.Context, logStart, offset int64) (int64, error) {
	const readCommitted = 1
	stable, err := r.cluster.ListOffset(ctx, r.live.log(), client.LastStable)
	if err != nil {
		return 0, err
	}
	if stable <= offset { // only a stable batch comes with the aborted transactions around it
		offset = stable - 1
	}
	if offset < logStart {
		return logStart, nil
	}
	req := client.NewFetch(1, transfer.FetchWait, r.live.log().Position(offset))
	req.IsolationLevel = readCommitted
	resp, err := client.Ask[*kmsg.FetchResponse](ctx, r.cluster.Direct, r.live.leader, req)
	if err != nil {
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, fmt.Errorf("%s has not answered for %s", r.live.leader, r.live)
	}
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode == 0 && len(p.RecordBatches) == 0 {
		return 0, client.Transientf("%s sends nothing for %s at offset %d", r.live.leader, r.live, offset)
	}
	for _, aborted := range p.AbortedTransactions {
		offset = min(offset, aborted.FirstOffset)
	}
	return max(offset, logStart), transfer.ResponseError(p.ErrorCode, nil, "reading %s", r.live)
}

// readCopy passes the partition's transactional batches from r.liveFrom up to a copy to each, and then the copy.
func (r *lossRestore) readCopy(ctx context.Context, c lostCopy, each func(record.Batch) error) error {
	began := false
	return c.read(ctx, func(b record.Batch) error {
		if b != nil && !began {
			began = true
			if err := r.readBefore(ctx, b, each); err != nil {
				return err
			}
		}
		return each(b)
	})
}

// readBefore ends with a gap if the partition does not continue up to the first batch of the copy.
func (r *lossRestore) readBefore(ctx context.Context, first record.Batch, each func(record.Batch) error) error {
	end, err := r.cluster.ListOffset(ctx, r.live.log(), client.HighWatermark)
	if err != nil {
		return err
	}
	log := r.cluster.ReadLog(r.live.log(), r.liveFrom, min(end, int64(first.BaseOffset())), nil)
	for log.Offset < log.End {
		e, err := log.Next(ctx)
		if err != nil {
			return err
		}
		if e.LeaderEpoch() > first.LeaderEpoch() || e.LastOffset() >= first.BaseOffset() {
			return each(nil)
		}
		if e.Magic() == 2 && e.Batch().IsTransactional() {
			if err := each(e.Batch()); err != nil {
				return err
			}
		}
	}
	if end < int64(first.BaseOffset()) {
		return each(nil)
	}
	return nil
}
