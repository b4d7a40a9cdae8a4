package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
)

// Several partitions share a pack, and prune deletes only whole packs. So a run rewrites each pack that has batches which its backup
// lacks. Otherwise one record that stays would keep the erased and expired records of others in the store. keeps I15

// repack replaces such packs in place, so that their order stays.
func (c *creation) repack(ctx context.Context) error {
	pieces := make([][]piece[*Partition], len(c.Packs))
	used, mayStartEarly := make([]int64, len(c.Packs)), make([]bool, len(c.Packs))
	for _, p := range c.partitions {
		for i := range p.Extents {
			e := &p.Extents[i]
			pieces[e.Pack], used[e.Pack] = append(pieces[e.Pack], piece[*Partition]{Extent: e, owner: p}), used[e.Pack]+int64(e.Size)
		}
		if len(p.Extents) > 0 && p.Trimmed < p.Start {
			mayStartEarly[p.Extents[0].Pack] = true
		}
	}
	var buffer []byte
	for n, pack := range c.Packs {
		if len(pieces[n]) == 0 || (used[n] == pack.Size && !mayStartEarly[n]) {
			continue
		}
		slices.SortFunc(pieces[n], func(a, b piece[*Partition]) int { return int(a.Pos - b.Pos) })
		err := readPack(ctx, c.store, pack, pieces[n], &buffer, c.limit)
		if objectstore.Damaged(err) {
			c.warn("The backup is damaged, so make one with --full: %v", err)
			continue
		}
		if err == nil {
			err = c.rewritePack(ctx, &c.Packs[n], pieces[n])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// rewritePack stores the pieces as a new pack, without the batches below their partition's start, unless that is the same pack.
func (c *creation) rewritePack(ctx context.Context, pack *Pack, pieces []piece[*Partition]) error {
	var content []byte
	for _, p := range pieces {
		kept := Extent{Pack: p.Pack, Pos: int32(len(content)), MinTime: -1, MaxTime: -1, WholeCRC: p.WholeCRC}
		for e := range transfer.Entries(p.batches) {
			if int64(e.LastOffset()) >= p.owner.Start {
				kept.add(e)
				content = append(content, e...)
			}
		}
		kept.CRC = objectstore.Checksum(0, content[kept.Pos:])
		if kept.Size < p.Size {
			kept.WholeCRC = new(p.identity())
		}
		*p.Extent = kept
		if p.Extent == &p.owner.Extents[0] {
			p.owner.Trimmed = p.owner.Start
		}
	}
	if int64(len(content)) == pack.Size {
		return nil
	}
	*pack = Pack{fmt.Sprintf("%s/%d", c.ID, c.packs), int64(len(content))}
	c.packs++
	c.Written += pack.Size
	return objectstore.PutBytes(ctx, c.store, packKey(pack.Name), content)
}

// identity returns a checksum that stays the same when the extent is moved, or loses its first batches.
func (x *Extent) identity() uint32 {
	if x.WholeCRC != nil {
		return *x.WholeCRC
	}
	return x.CRC
}
