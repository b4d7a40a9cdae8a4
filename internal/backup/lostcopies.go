package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
)

// A lostCopy passes consecutive batches that may have lost records to each, without the records that were erased.
type lostCopy func(ctx context.Context, each func(record.Batch) error) error

// ErrNoCopy means that no replica has set records of a loss aside.
var ErrNoCopy = errors.New("no replica has set records of this loss aside")

// tails returns the copies that replicas have set aside, oldest first.
func (r *lossRestore) tails(v *client.View) (copies []lostCopy, _ error) {
	reports := r.loss.Copies()
	if len(reports) == 0 {
		return nil, ErrNoCopy
	}
	slices.SortFunc(reports, func(a, b metadata.StoredLoss) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.From, b.From))
	})
	for len(reports) > 0 {
		n := 1 // a replica that truncates in several steps makes a directory for each
		for n < len(reports) && reports[n].From == reports[n-1].To {
			n++
		}
		parts := reports[:n]
		copies = append(copies, func(ctx context.Context, each func(record.Batch) error) error {
			for _, part := range parts {
				if err := r.readTail(ctx, v, part.SetAside, each); err != nil {
					return fmt.Errorf("reading %s on broker %d: %w", part.SetAside.Directory, part.SetAside.Broker, err)
				}
			}
			return nil
		})
		reports = reports[n:]
	}
	return copies, nil
}

func (r *lossRestore) readTail(ctx context.Context, v *client.View, kept metadata.SetAside, each func(record.Batch) error) error {
	address, live := v.Brokers[kept.Broker]
	if !live {
		return errors.New("the broker is not running")
	}
	for at := (private.TailPosition{Directory: kept.Directory}); ; {
		resp, err := r.cluster.askPrivate(ctx, address, private.BackupRequest{Op: private.BackupTail, Tail: at})
		if err != nil || len(resp.Batches) == 0 {
			return err
		}
		if err := eachBatch(resp.Batches, each); err != nil {
			return err
		}
		at = resp.Next
	}
}

// backupCopy returns the partition's batches in the backup, from the loss on.
func (r *lossRestore) backupCopy() ([]lostCopy, error) {
	m := r.o.Backup
	i := slices.IndexFunc(m.Topics, func(t *Topic) bool { return t.ID == r.loss.TopicID })
	if i < 0 || int(r.loss.Partition) >= len(m.Topics[i].Partitions) {
		return nil, fmt.Errorf("the backup %s lacks %s", m.ID, r.live)
	}
	p := m.Topics[i].Partitions[r.loss.Partition]
	r.from = max(r.from, record.Offset(p.Start))
	read := func(ctx context.Context, each func(record.Batch) error) error {
		for _, e := range p.Extents {
			if e.End <= int64(r.from) {
				continue
			}
			batches, err := r.o.Store.extent(ctx, m.Packs[e.Pack], e, Transfer{}.limiter())
			if err != nil {
				return err
			}
			writes := []private.RestoreWrite{{TopicID: r.live.topic.id, Partition: r.live.number, Size: len(batches)}}
			resp, err := r.cluster.askPrivate(ctx, r.live.leader, private.BackupRequest{Op: private.BackupFilter, Writes: writes}, batches)
			if err != nil {
				return err
			}
			if err := eachBatch(resp.Batches, each); err != nil {
				return err
			}
		}
		return nil
	}
	return []lostCopy{read}, nil
}

func eachBatch(batches []byte, each func(record.Batch) error) error {
	for len(batches) > 0 {
		b, err := record.FirstBatch(batches)
		if err != nil {
			return err
		}
		if !b.ChecksumValid() {
			return fmt.Errorf("the batch at offset %d is corrupt", b.BaseOffset())
		}
		if err := each(b); err != nil {
			return err
		}
		batches = batches[len(b):]
	}
	return nil
}
