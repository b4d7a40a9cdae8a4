package repair

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"path/filepath"
	"slices"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica/stray"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// findPutBack plans to make a stray directory the log of its partition. The present log becomes a stray, so nothing is deleted.
func (p *plan) findPutBack(ctx context.Context, img *metadata.Image, node int32) error {
	from, tp, err := p.findStray(img, node)
	if err != nil {
		return err
	}
	to := path.Join(path.Dir(from), tp.String())
	for _, dir := range p.dirs {
		present := path.Join(dir, tp.String())
		if _, err := p.fs.Stat(present); errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return err
		}
		// After a crash, the journal may have records of the present log.
		if durable, err := logdir.DurableOffset(p.fs, present); err != nil || durable != math.MaxInt64 {
			return errors.Join(fmt.Errorf("%s was not closed cleanly: start the node, stop it, and run this again", dir), err)
		}
		if err := stray.CheckReplaces(ctx, logfile.NewDir(p.fs, from), logfile.NewDir(p.fs, present)); err != nil {
			return fmt.Errorf("%s cannot replace %s: %w. To keep the records of both, start the node and run quire cluster restore-loss. "+
				"To give up the records of that log, move it out of the log directory first", from, present, err)
		}
		aside := path.Join(dir, logfile.FormatDirName(tp, logfile.DirStray))
		p.add(func() error { return p.rename(present, aside) }, "Keep %s as the stray directory %s.", present, aside)
	}
	p.add(func() error {
		return errors.Join(logdir.ForgetRecoveryPoint(p.fs, path.Dir(to), tp), p.rename(from, to))
	},
		"Rename %s to %s.", from, to)
	return nil
}

// findStray returns the path of the directory to put back, and its partition.
func (p *plan) findStray(img *metadata.Image, node int32) (string, storage.TopicPartition, error) {
	name := path.Base(p.putBack)
	tp, kind, ok := logfile.ParseDirName(name)
	if !ok || kind != logfile.DirStray {
		return "", tp, fmt.Errorf("%s is not the name of a stray directory: such a name ends in -stray", name)
	}
	if (logdir.Leftover{Kind: kind, Dir: logfile.NewDir(p.fs, name)}).IsTail() {
		return "", tp, fmt.Errorf("%s has only the end of a log: use quire cluster restore-loss", name)
	}
	dirs := p.dirs
	if parent := path.Dir(path.Clean(p.putBack)); parent != "." {
		dirs = slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return !samePath(dir, parent) })
	}
	for _, dir := range dirs {
		from := path.Join(dir, name)
		if _, err := p.fs.Stat(from); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		id, err := storage.ReadPartitionMetadata(p.fs, path.Join(from, logfile.PartitionMetadata))
		if err != nil {
			return "", tp, fmt.Errorf("the topic of %s is unknown: %w", from, err)
		}
		t := img.TopicByID(id)
		if t == nil || int(tp.Partition) >= len(t.Partitions) {
			return "", tp, fmt.Errorf("%s is of a topic with the id %s, which the metadata does not have", from, id)
		}
		tp.Topic = t.Name
		if replicas := t.Partitions[tp.Partition].Replicas; !slices.Contains(replicas, node) {
			return "", tp, fmt.Errorf("node %d has no replica of %s: copy %s into a log directory of one of the brokers %v first",
				node, tp, from, replicas)
		}
		return from, tp, nil
	}
	return "", tp, fmt.Errorf("none of the directories holds %s: it was put back already, or must be copied there first", p.putBack)
}

func (p *plan) rename(from, to string) error {
	if err := p.fs.Rename(from, to); err != nil {
		return err
	}
	return p.fs.SyncDir(path.Dir(to))
}

// samePath compares a relative path with an absolute one.
func samePath(a, b string) bool {
	absoluteA, errA := filepath.Abs(a)
	absoluteB, errB := filepath.Abs(b)
	return a == b || (errA == nil && errB == nil && absoluteA == absoluteB)
}
