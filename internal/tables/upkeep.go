package tables

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/tables/datafile"
	"github.com/quire-log/quire/internal/tables/iceberg"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

const (
	// A merge takes mergedFiles neighbours below smallFileBytes, or as many as fit one file.
	mergedFiles, smallFileBytes = 10, fileBytes / 4
	// The rows of a merged file have joined the table within this part of Keep, by which the first ones stay too long.
	mergedPartOfKeep = 10
)

// merge ends at a damaged file.
func (t *table) merge(ctx context.Context, _ *topic) error {
	for {
		files := nextMerge(t.stored.Files(), t.state.keep())
		if files == nil {
			return nil
		}
		merged, err := t.join(ctx, files)
		if err != nil {
			return t.noteIfDamaged(ctx, fmt.Errorf("merging files: %w", err), files...)
		}
		if err := t.commit(ctx, iceberg.Change{Added: merged, Removed: files}); err != nil {
			return err
		}
	}
}

// nextMerge returns the first files that are worth merging, or nil. None has most of their rows, so a row is rewritten only as often
// as its file can double. keeps I3
func nextMerge(files []iceberg.File, keep time.Duration) []iceberg.File {
	for start, first := range files {
		var rows, rowsMax, size int64
		end := start
		for ; end < min(len(files), start+mergedFiles); end++ {
			f := files[end]
			isTooLate := keep != Forever && f.Last.Sub(first.First) > keep/mergedPartOfKeep
			if f.SchemaID != first.SchemaID || f.Size >= smallFileBytes || size+f.Size > fileBytes || isTooLate {
				break
			}
			rows, rowsMax, size = rows+f.Rows, max(rowsMax, f.Rows), size+f.Size
		}
		mayGrow := end == len(files) && end-start < mergedFiles
		if !mayGrow && end-start > 1 && 2*rowsMax <= rows {
			return files[start:end]
		}
	}
	return nil
}

func (t *table) join(ctx context.Context, files []iceberg.File) ([]iceberg.File, error) {
	whole := files[0]
	for _, f := range files {
		if f.Last.After(whole.Last) {
			whole.Last = f.Last
		}
	}
	return t.rewrite(ctx, whole, func(w *datafile.Writer) error {
		for _, f := range files {
			groups, err := datafile.Open(ctx, t.stored, f)
			for i := 0; i < len(groups) && err == nil; i++ {
				err = w.Copy(groups[i], nil)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// rewrite uploads a file with the schema, the order and the times of another, unless it gets no rows.
func (t *table) rewrite(ctx context.Context, like iceberg.File, fill func(*datafile.Writer) error) (_ []iceberg.File, err error) {
	w, err := datafile.NewWriter(datafile.NewLayout(t.schemas[like.SchemaID]))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	if err := fill(w); err != nil {
		return nil, err
	}
	return w.Upload(ctx, t.stored, like)
}

// expiredFiles keeps I5.
func expiredFiles(files []iceberg.File, keep time.Duration, now time.Time) []iceberg.File {
	n := 0
	for keep != Forever && n < len(files) && now.Sub(files[n].Last) >= keep {
		n++
	}
	return files[:n]
}

func (t *table) expire(ctx context.Context, _ *topic) error {
	files := expiredFiles(t.stored.Files(), t.state.keep(), t.Now())
	if len(files) == 0 {
		return nil
	}
	for _, f := range files {
		err := eachGroup(ctx, t.stored, f, len(t.state.Partitions), func(places []datafile.Place) error {
			for _, p := range places {
				start := &t.state.Partitions[p.Partition].Start
				*start = max(*start, p.Offset+1)
			}
			return nil
		})
		if err != nil && !objectstore.Damaged(t.stored.CheckFile(ctx, f)) {
			return err
		} else if err != nil {
			t.state.forgetStarts()
		}
	}
	return t.commit(ctx, iceberg.Change{Removed: files})
}

// eachGroup visits the row groups of a file whose rows are of that many partitions.
func eachGroup(ctx context.Context, t *iceberg.Table, f iceberg.File, partitions int, visit func([]datafile.Place) error) error {
	groups, err := datafile.Open(ctx, t, f)
	if err != nil {
		return err
	}
	for _, g := range groups {
		places, err := g.Places()
		if err != nil {
			return err
		}
		for _, p := range places {
			if p.Partition < 0 || int(p.Partition) >= partitions {
				return fmt.Errorf("%s is damaged: it has a row of partition %d", f.Key, p.Partition)
			}
		}
		if err := visit(places); err != nil {
			return err
		}
	}
	return nil
}
