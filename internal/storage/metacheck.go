package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A partition that the metadata log does not name becomes stray, so a loss in that log affects every partition. A start
// therefore checks it before changing anything, and fails if recovery would cut off batches that were written
// completely:
//
//	clean shutdown    any byte that is not part of a valid batch
//	unclean shutdown  an invalid batch below the SyncedEnd with valid ones after it, on a controller, if there are partitions
//	partitions exist  no metadata log, or an empty one without a snapshot
//
// An invalid batch without valid ones after it is the torn end of the last append. A power cut can keep any part of the batches
// that share an fsync, so whatever follows the SyncedEnd may be cut too. Without partitions, nothing depends on the log.

const (
	damageAdvice = "Nothing was changed"
	// afterDamageMax bounds how far beyond the damage valid batches are searched for.
	afterDamageMax = 64 << 20
)

// A MetadataCheck inspects the metadata log before it is opened.
type MetadataCheck struct {
	FS               vfs.FS
	Dir              string // of the metadata partition
	Clean            bool   // the last shutdown was clean
	Required         bool   // partitions without a metadata log are an error
	RemotePartitions bool   // other nodes may have partitions that depend on this log
	Copy             bool   // this node is no controller, so it fetches again whatever recovery cuts off
	SomePartition    string // the directory of any other partition; "" if there is none
}

// Run returns an error if recovery would drop metadata that had been written whole. It changes nothing.
func (m MetadataCheck) Run() error {
	dir := m.Dir
	entries, err := m.FS.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var bases []Offset
	snapshot := Offset(0) // the end offset of the newest snapshot
	emptying := false     // TruncateFullyAndStartAt was interrupted
	for _, e := range entries {
		if base, suffix, ok := logfile.ParseName(e.Name()); ok && suffix == logfile.LogSuffix {
			bases = append(bases, base)
		}
		if digits, _, ok := strings.Cut(e.Name(), "-"); ok && strings.HasSuffix(e.Name(), ".checkpoint") {
			if end, err := strconv.ParseInt(digits, 10, 64); err == nil {
				snapshot = max(snapshot, Offset(end))
			}
		}
		emptying = emptying || !m.Clean && strings.HasSuffix(e.Name(), logfile.LogSuffix+logfile.DeletedSuffix)
	}
	bytes := int64(0)
	expect := Offset(-1)
	for i, base := range bases {
		gap := i > 0 && base > max(expect, snapshot)
		isRollMark := func(e fs.DirEntry) bool { return e.Name() == rollMarkName(bases[i-1], base) }
		if gap && (m.Clean || m.SomePartition != "" || m.RemotePartitions) && !slices.ContainsFunc(entries, isRollMark) {
			return fmt.Errorf("offsets %d to %d of the metadata log are missing before %s. Nothing was changed: "+
				"restore the missing segment from a backup. Keep the later segments, which hold the newest metadata",
				expect, base-1, logfile.Name(base, logfile.LogSuffix))
		}
		size, next, err := m.checkMetadataSegment(dir, base, i == len(bases)-1)
		if err != nil {
			return err
		}
		bytes, expect = bytes+size, next
	}
	if !m.Required || bytes > 0 || (len(bases) > 0 || emptying) && snapshot > 0 {
		return nil
	}
	if partition := m.SomePartition; partition != "" {
		return fmt.Errorf("the metadata log is missing or empty, but %s exists: "+
			"without it every partition would be stray. Nothing was changed: restore %s from a backup, "+
			"or set metadata.log.dir to its location; to begin a new cluster, move the partitions' directories away",
			partition, logfile.MetadataPartition)
	}
	return nil
}

// checkMetadataSegment verifies one segment of the metadata log. next is its end offset.
func (m MetadataCheck) checkMetadataSegment(dir string, base Offset, last bool) (size int64, next Offset, err error) {
	name := logfile.Name(base, logfile.LogSuffix)
	f, err := m.FS.OpenFile(path.Join(dir, name), 0, 0)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	if size, err = f.Size(); err != nil {
		return 0, 0, err
	}
	next = base
	valid, fault, err := batchfile.Walk(f, size, func(_ int64, e record.Entry) error {
		if e.BaseOffset() != next {
			return formatErrorf("offset %d where %d belongs", e.BaseOffset(), next)
		}
		if err := e.Check(); err != nil {
			return err
		}
		next = e.LastOffset() + 1
		return nil
	})
	if err != nil || fault == nil {
		return size, next, err
	}
	why := "the directory was stopped cleanly"
	if !m.Clean {
		if m.Copy || m.SomePartition == "" && !m.RemotePartitions {
			return size, next, nil
		}
		if synced, err := readSyncedEnd(m.FS, dir); err != nil || next >= synced {
			return size, next, err
		}
		switch whole, err := wholeBatchAfter(f, valid, size, next); {
		case err != nil:
			return 0, 0, err
		case whole >= 0:
			why = fmt.Sprintf("a valid batch follows at byte %d", whole)
		case !last:
			why = "other segments follow"
		default:
			return size, next, nil // a torn end, which recovery cuts
		}
	}
	corrupt := &CorruptError{logfile.MetadataPartition, name, valid, next - 1, fault}
	return 0, 0, fmt.Errorf("%w; this is not a torn last write, because %s. %s", corrupt, why, damageAdvice)
}

// wholeBatchAfter searches beyond the damage at pos for a valid batch that begins at or above offset minOffset. It returns
// that batch's position, or -1.
func wholeBatchAfter(f vfs.File, pos, size int64, minOffset Offset) (int64, error) {
	rest := make([]byte, min(size-pos, afterDamageMax))
	if err := logfile.ReadFull(f, rest, pos); err != nil {
		return -1, err
	}
	for i := 1; i+record.MinEntry <= len(rest); i++ {
		if rest[i+16] != 2 { // magic
			continue
		}
		e, err := record.FirstEntry(rest[i:])
		if err == nil && e.Magic() == 2 && e.BaseOffset() >= minOffset && e.BaseOffset()-minOffset < index.DeltaLimit &&
			e.Check() == nil {
			return pos + int64(i), nil
		}
	}
	return -1, nil
}
