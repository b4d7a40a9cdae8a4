package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
)

// A lostCopy may have lost records.
type lostCopy struct {
	// read passes its batches to each, without the records that were erased. It passes nil where batches are missing.
	read func(ctx context.Context, each func(record.Batch) error) error
	// isTail means that a replica set it aside, so that its last batch is the last one before the election.
	isTail bool
	// isStray means that it is a former replica, which can be much older than the loss.
	isStray bool
}

// ErrNoCopy means that no running broker has a directory with records of a loss.
var ErrNoCopy = errors.New("no running broker has a copy of these records")

// brokerCopies returns the copies that replicas have set aside, oldest first, and then the partition's other stray directories.
func (r *lossRestore) brokerCopies(v *client.View) (copies []lostCopy) {
	tails := r.tails()
	r.checkReplicas(tails)
	for len(tails) > 0 {
		var parts []metadata.SetAside // a replica that truncates in several steps makes a directory for each
		for i := 0; i >= 0; {
			part := tails[i]
			parts, tails = append(parts, part.SetAside), slices.Delete(tails, i, i+1)
			i = slices.IndexFunc(tails, func(next metadata.StoredLoss) bool {
				return next.SetAside.Broker == part.SetAside.Broker && next.From == part.To
			})
		}
		copies = append(copies, lostCopy{read: r.directories(v, parts...), isTail: true})
	}
	for _, dir := range r.strays() {
		copies = append(copies, lostCopy{read: r.directories(v, dir), isStray: true})
	}
	return copies
}

// tails returns the directories of the loss that the brokers have listed, and those that only its reports name.
func (r *lossRestore) tails() (tails []metadata.StoredLoss) {
	for _, l := range r.inventory.tails[partitionOf(r.loss.Loss)] {
		if r.loss.HasID(l.ID) {
			tails = append(tails, l)
		}
	}
	for _, report := range r.loss.Copies() {
		if !slices.ContainsFunc(tails, func(l metadata.StoredLoss) bool { return l.ID == report.ID }) {
			tails = append(tails, report)
		}
	}
	slices.SortStableFunc(tails, func(a, b metadata.StoredLoss) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.From, b.From))
	})
	return tails
}

// checkReplicas warns of each replica that may still set records aside.
func (r *lossRestore) checkReplicas(tails []metadata.StoredLoss) {
	t := r.inventory.view.Topics[r.loss.Topic]
	if t == nil || int(r.loss.Partition) >= len(t.Partitions) {
		return
	}
	p := t.Partitions[r.loss.Partition]
	for _, broker := range p.Replicas {
		hasCopy := slices.ContainsFunc(tails, func(l metadata.StoredLoss) bool { return l.SetAside.Broker == broker })
		if !hasCopy && !slices.Contains(p.ISR, broker) {
			r.warn("Broker %d is not in sync, and may have more.", broker)
		}
	}
}

// strays returns the partition's stray directories other than tails.
func (r *lossRestore) strays() []metadata.SetAside {
	for _, broker := range slices.Sorted(maps.Keys(r.inventory.Unsearched)) {
		r.warn("Broker %d may have a stray directory with more: %v", broker, r.inventory.Unsearched[broker])
	}
	return r.inventory.strays[partitionOf(r.loss.Loss)]
}

func (r *lossRestore) directories(v *client.View, parts ...metadata.SetAside) func(context.Context, func(record.Batch) error) error {
	return func(ctx context.Context, each func(record.Batch) error) error {
		for _, part := range parts {
			if err := r.readDirectory(ctx, v, part, each); err != nil {
				return fmt.Errorf("reading %s on broker %d: %w", part.Directory, part.Broker, err)
			}
		}
		return nil
	}
}

func (r *lossRestore) readDirectory(ctx context.Context, v *client.View, kept metadata.SetAside, each func(record.Batch) error) error {
	address, live := v.Brokers[kept.Broker]
	if !live {
		return errors.New("the broker is not running; start it, or name a backup with --from URL")
	}
	for at := (private.TailPosition{Directory: kept.Directory}); ; {
		resp, err := r.cluster.AskPrivate(ctx, address, private.BackupRequest{Op: private.BackupTail, Tail: at})
		if errors.Is(err, kerr.LogDirNotFound) && at.Byte == 0 {
			r.warn("Broker %d no longer has %s.", kept.Broker, kept.Directory)
			return each(nil)
		}
		if err == nil && resp.Next.Skipped > at.Skipped {
			r.warn("Skipped corrupt batches in %s on broker %d. Their records stay lost, unless another copy or a backup has them.",
				kept.Directory, kept.Broker)
			err = each(nil)
		}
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
	r.from, r.reached = max(r.from, record.Offset(p.Start)), record.Offset(p.End)
	read := func(ctx context.Context, each func(record.Batch) error) error {
		for _, e := range p.Extents {
			if e.End <= int64(r.from) {
				continue
			}
			batches, err := r.o.Store.extent(ctx, m.Packs[e.Pack], e, Transfer{}.limiter())
			if err != nil {
				return err
			}
			if err := r.eachUnerased(ctx, batches, each); err != nil {
				return err
			}
		}
		return nil
	}
	return []lostCopy{{read: read}}, nil
}

// eachUnerased is eachBatch without the records that were erased from the partition.
func (r *lossRestore) eachUnerased(ctx context.Context, batches []byte, each func(record.Batch) error) error {
	writes := []private.RestoreWrite{{TopicID: r.live.topic.id, Partition: r.live.number, Size: len(batches)}}
	resp, err := r.cluster.AskPrivate(ctx, r.live.leader, private.BackupRequest{Op: private.BackupFilter, Writes: writes}, batches)
	if err != nil {
		return err
	}
	return eachBatch(resp.Batches, each)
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
