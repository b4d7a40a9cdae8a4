package metalog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// Contents is the result of replaying a metadata log, including records that may not be committed.
type Contents struct {
	Image  *metadata.Image
	Voters *Voters
	// End is the offset after the last record. Epoch and Written are the leader epoch and the timestamp of that record.
	End     Offset
	Epoch   Epoch
	Written time.Time
}

// Inspect replays the metadata log in dir without opening it as a log, so it changes nothing. It stops at the first damaged batch;
// storage.MetadataCheck reports such damage. With featuresOnly it decodes only the features of the cluster and of its nodes.
// That is fast, and works on the log of a newer Kafka.
func Inspect(fsys vfs.FS, dir string, featuresOnly bool) (Contents, error) {
	if !featuresOnly {
		return inspect(fsys, dir)
	}
	contents, err := inspect(fsys, dir,
		&kmeta.FeatureLevelRecord{}, &kmeta.RegisterBrokerRecord{}, &kmeta.UnregisterBrokerRecord{}, &kmeta.RegisterControllerRecord{})
	if err != nil { // a newer Kafka may have other registrations
		return inspect(fsys, dir, &kmeta.FeatureLevelRecord{})
	}
	return contents, nil
}

// inspect decodes the records of those types, or all.
func inspect(fsys vfs.FS, dir string, types ...kmeta.Record) (Contents, error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Contents{}, err
	}
	var bases []Offset
	var snapshots []SnapshotID
	for _, e := range entries {
		if base, suffix, ok := logfile.ParseName(e.Name()); ok && suffix == logfile.LogSuffix {
			bases = append(bases, base)
		} else if id, ok := parseSnapshotName(e.Name()); ok {
			snapshots = append(snapshots, id)
		}
	}
	in := inspector{fs: fsys, dir: dir, replayer: metadata.NewReplayer(metadata.Empty()), voters: &Voters{}}
	for _, r := range types {
		in.prefixes = append(in.prefixes, kmeta.AppendValue(nil, r, 0)[:2]) // frame version and type
	}
	var unreadable error
	for _, id := range slices.Backward(snapshots) {
		err := in.readSnapshot(id)
		if err == nil {
			break
		}
		unreadable = cmp.Or(unreadable, fmt.Errorf("%s: %w", id.Name(), err))
	}
	if len(bases) > 0 && bases[0] > in.end {
		return Contents{}, errors.Join(noSnapshot(dir, bases[0]), unreadable)
	}
	for i, base := range bases {
		if i+1 == len(bases) || bases[i+1] > in.end {
			if _, err := storage.WalkBatches(fsys, path.Join(dir, logfile.Name(base, logfile.LogSuffix)), in.replay); err != nil {
				return Contents{}, err
			}
		}
	}
	return in.contents(), nil
}

func noSnapshot(dir string, start Offset) error {
	return fmt.Errorf("%s: the log begins at offset %d, and no snapshot holds what was before", dir, start)
}

// An inspector replays snapshots and batches in memory, for Inspect and Scan.
type inspector struct {
	fs       vfs.FS
	dir      string
	prefixes [][]byte // if there are any, only the records that start with one are decoded
	replayer *metadata.Replayer
	voters   *Voters
	end      Offset
	epoch    Epoch
	written  int64
}

func (in *inspector) contents() Contents {
	return Contents{in.replayer.Image(), in.voters, in.end, in.epoch, time.UnixMilli(in.written)}
}

func (in *inspector) readSnapshot(id SnapshotID) error {
	var all []kmeta.Record
	var hasFooter bool
	var written int64
	voters := &Voters{}
	damage, err := storage.WalkBatches(in.fs, path.Join(in.dir, id.Name()), func(b record.Batch) error {
		recs, err := readRecords(b, in.prefixes)
		written = b.MaxTimestamp()
		all = append(all, recs...)
		hasFooter = b.IsControl() && b.BaseOffset() > 0
		if err == nil {
			voters, err = voters.After(b)
		}
		return err
	})
	if err = cmp.Or(err, damage); err != nil || !hasFooter {
		return cmp.Or(err, errors.New("the snapshot has no footer"))
	}
	replayer := metadata.NewReplayer(metadata.Empty())
	if id.End > 0 {
		if _, _, err := replayer.Replay(all, id.End-1, id.Epoch); err != nil {
			return err
		}
	}
	in.replayer, in.voters = replayer, voters
	in.end, in.epoch, in.written = id.End, id.Epoch, written
	return nil
}

func (in *inspector) replay(b record.Batch) error {
	if b.BaseOffset() != in.end { // the snapshot covers the batch, or the batch follows damage
		return nil
	}
	in.end, in.epoch, in.written = b.LastOffset()+1, b.LeaderEpoch(), b.MaxTimestamp()
	recs, err := readRecords(b, in.prefixes)
	if err == nil && len(recs) > 0 {
		_, _, err = in.replayer.Replay(recs, b.LastOffset(), b.LeaderEpoch())
	}
	if err == nil {
		in.voters, err = in.voters.After(b)
	}
	if err != nil {
		return fmt.Errorf("%s: batch at offset %d: %w", in.dir, b.BaseOffset(), err)
	}
	return nil
}
