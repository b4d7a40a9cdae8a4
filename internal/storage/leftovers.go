package storage

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// resolveLeftovers completes or undoes an interrupted deletion or compaction. It removes .deleted files, incomplete
// output (.cleaned), and complete output (.swap) that lies beyond incomplete output. The other .swap files replace the
// segments that they cover.
func (op *loader) resolveLeftovers() error {
	remove := func(name, why string) error {
		if strings.Contains(name, logfile.LogSuffix) {
			op.event(EventRecover, -1, "%s removed: %s", name, why)
		}
		return op.dir.Remove(name)
	}
	if len(op.files.leftovers) > 0 {
		minCleaned := Offset(-1)
		for _, name := range op.files.leftovers {
			base, _, ok := logfile.ParseName(name)
			if ok && strings.HasSuffix(name, logfile.CleanedSuffix) && (minCleaned < 0 || base < minCleaned) {
				minCleaned = base
			}
		}
		var swaps []string
		// These .swap files are removed first, and durably. Without the .cleaned files, the next start would take them
		// for a complete swap.
		dropped := false
		for _, name := range op.files.leftovers {
			base, _, ok := logfile.ParseName(name)
			if strings.HasSuffix(name, logfile.SwapSuffix) && minCleaned >= 0 && ok && base >= minCleaned {
				why := fmt.Sprintf("compaction had not finished the segment at offset %d", minCleaned)
				if err := remove(name, why); err != nil {
					return err
				}
				dropped = true
			}
		}
		if dropped {
			if err := op.dir.Sync(); err != nil {
				return err
			}
		}
		for _, name := range op.files.leftovers {
			base, _, ok := logfile.ParseName(name)
			switch {
			case strings.HasSuffix(name, logfile.DeletedSuffix):
				if err := remove(name, "it was marked for deletion before the shutdown"); err != nil {
					return err
				}
			case strings.HasSuffix(name, logfile.CleanedSuffix):
				if err := remove(name, "compaction had not finished it"); err != nil {
					return err
				}
			case minCleaned >= 0 && ok && base >= minCleaned: // removed above
			case ok:
				swaps = append(swaps, name)
			}
		}
		if err := op.completeSwaps(swaps); err != nil {
			return err
		}
		op.created = true
		if err := op.listDir(); err != nil {
			return err
		}
	}
	for _, name := range op.files.orphans {
		if err := remove(name, "it has no .log file"); err != nil {
			return err
		}
		op.event(EventRecover, -1, "%s removed: it has no .log file", name)
	}
	return nil
}

// completeSwaps puts complete compaction output in the place of its input segments. Each step is durable before the
// next one begins; Log.swap explains why.
func (op *loader) completeSwaps(swaps []string) error {
	from, to := Offset(-1), Offset(-1)
	for _, name := range swaps {
		base, suffix, _ := logfile.ParseName(name)
		if suffix != logfile.LogSuffix+logfile.SwapSuffix {
			continue
		}
		next, err := op.endOfFile(name, base)
		if err != nil {
			return err
		}
		if from < 0 || base < from {
			from = base
		}
		to = max(to, next)
		op.event(EventRecover, base, "%s replaces the segments in [%d, %d): compaction had finished it", name, base, next)
	}
	if len(swaps) == 0 {
		return nil
	}
	entries, err := op.dir.FS.ReadDir(op.Dir())
	if err != nil {
		return err
	}
	if from >= 0 {
		to = max(to, from+1) // an empty output still replaces the segment of its name
	}
	exists := make(map[string]bool, len(entries))
	for _, e := range entries {
		exists[e.Name()] = true
	}
	for _, txnIndexes := range []bool{true, false} {
		for _, e := range entries {
			base, suffix, ok := logfile.ParseName(e.Name())
			if !ok || base < from || base >= to || strings.HasSuffix(e.Name(), logfile.SwapSuffix) || e.IsDir() ||
				(suffix == logfile.TxnIndexSuffix) != txnIndexes || belongsToSwap(exists, base, suffix) {
				continue
			}
			if err := op.dir.Remove(e.Name()); err != nil {
				return err
			}
		}
		// If a crash kept a later rename but undid a removal, two segments would cover the same offsets.
		if err := op.dir.Sync(); err != nil {
			return err
		}
	}
	slices.Sort(swaps)
	last := Offset(-1)
	for _, name := range swaps {
		base, _, _ := logfile.ParseName(name)
		if last >= 0 && base != last {
			if err := op.dir.Sync(); err != nil {
				return err
			}
		}
		last = base
		final := strings.TrimSuffix(name, logfile.SwapSuffix)
		if err := op.dir.FS.Rename(op.dir.Path(name), op.dir.Path(final)); err != nil {
			return err
		}
	}
	return nil
}

// endOfFile returns the offset after the last batch of a file whose offsets begin at base. It reads all batch headers.
func (op *loader) endOfFile(name string, base Offset) (Offset, error) {
	f, err := op.dir.FS.OpenFile(op.dir.Path(name), 0, 0)
	if err != nil {
		return 0, err
	}
	size, err := f.Size()
	if err != nil {
		return 0, errors.Join(err, f.Close())
	}
	next := base
	scan := batchfile.ScanHeaders(f, 0, size, logfile.ScanChunk)
	for scan.Next() {
		next = scan.Last + 1
	}
	scan.Close()
	return next, errors.Join(scan.Err, f.Close())
}

// belongsToSwap reports whether an index file that has its final name belongs to the compaction output at base, whose
// .log file is still a .swap.
func belongsToSwap(exists map[string]bool, base Offset, suffix string) bool {
	switch suffix {
	case logfile.IndexSuffix, logfile.TimeIndexSuffix, logfile.TxnIndexSuffix:
	default:
		return false
	}
	log := logfile.Name(base, logfile.LogSuffix)
	return exists[log+logfile.SwapSuffix] && !exists[log] && !exists[logfile.Name(base, suffix)+logfile.SwapSuffix]
}
