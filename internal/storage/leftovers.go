package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// leftovers completes or undoes what was interrupted. A .deleted file goes. Output of compaction that is not whole (.cleaned)
// goes, and with it whole output that lies beyond it. What remains (.swap) takes the place of every segment that it covers.
func (op *opening) leftovers() error {
	fsys := op.at.FS
	remove := func(name, why string) error {
		if strings.Contains(name, logfile.LogSuffix) {
			op.event("recover", -1, "%s removed: %s", name, why)
		}
		if err := fsys.Remove(op.at.Path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	if len(op.list.leftovers) > 0 {
		minCleaned := Offset(-1)
		for _, name := range op.list.leftovers {
			if base, _, ok := logfile.ParseName(name); ok && strings.HasSuffix(name, logfile.CleanedSuffix) && (minCleaned < 0 || base < minCleaned) {
				minCleaned = base
			}
		}
		var swaps []string
		// First, and durably, what a crash after the removal of the .cleaned files would take for whole.
		dropped := false
		for _, name := range op.list.leftovers {
			base, _, ok := logfile.ParseName(name)
			if strings.HasSuffix(name, logfile.SwapSuffix) && minCleaned >= 0 && ok && base >= minCleaned {
				if err := remove(name, fmt.Sprintf("compaction had not finished the segment at offset %d", minCleaned)); err != nil {
					return err
				}
				dropped = true
			}
		}
		if dropped {
			if err := fsys.SyncDir(op.Dir()); err != nil {
				return err
			}
		}
		for _, name := range op.list.leftovers {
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
		if err := op.read(); err != nil {
			return err
		}
	}
	for _, name := range op.list.orphans {
		if err := remove(name, "it has no .log file"); err != nil {
			return err
		}
		op.event("recover", -1, "%s removed: it has no .log file", name)
	}
	return nil
}

// completeSwaps puts whole output of compaction in the place of what it was made from, in steps each of which is durable before the next
// begins, as those of Log.swap, which says why.
func (op *opening) completeSwaps(swaps []string) error {
	from, to := Offset(-1), Offset(-1)
	for _, name := range swaps {
		base, suffix, _ := logfile.ParseName(name)
		if suffix != logfile.LogSuffix+logfile.SwapSuffix {
			continue
		}
		f, err := op.at.FS.OpenFile(op.at.Path(name), 0, 0)
		if err != nil {
			return err
		}
		size, err := f.Size()
		if err != nil {
			return errors.Join(err, f.Close())
		}
		next := base
		scan := batchfile.ScanHeaders(f, 0, size, logfile.ScanChunk)
		for scan.Next() {
			next = scan.Last + 1
		}
		scan.Close()
		if err := errors.Join(scan.Err, f.Close()); err != nil {
			return err
		}
		if from < 0 || base < from {
			from = base
		}
		to = max(to, next)
		op.event("recover", base, "%s replaces the segments in [%d, %d): compaction had finished it", name, base, next)
	}
	if len(swaps) == 0 {
		return nil
	}
	entries, err := op.at.FS.ReadDir(op.Dir())
	if err != nil {
		return err
	}
	if from >= 0 {
		to = max(to, from+1) // of an output without records, what has its name
	}
	there := make(map[string]bool, len(entries))
	for _, e := range entries {
		there[e.Name()] = true
	}
	for _, txnIndexes := range []bool{true, false} {
		for _, e := range entries {
			base, suffix, ok := logfile.ParseName(e.Name())
			if !ok || base < from || base >= to || strings.HasSuffix(e.Name(), logfile.SwapSuffix) || e.IsDir() ||
				(suffix == logfile.TxnIndexSuffix) != txnIndexes || ofOutput(there, base, suffix) {
				continue
			}
			if err := op.at.FS.Remove(op.at.Path(e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		// Were a removal undone by a crash after a rename was not, there would be two that cover the same offsets.
		if err := op.at.Sync(); err != nil {
			return err
		}
	}
	slices.Sort(swaps)
	last := Offset(-1)
	for _, name := range swaps {
		base, _, _ := logfile.ParseName(name)
		if last >= 0 && base != last {
			if err := op.at.Sync(); err != nil {
				return err
			}
		}
		last = base
		if err := op.at.FS.Rename(op.at.Path(name), op.at.Path(strings.TrimSuffix(name, logfile.SwapSuffix))); err != nil {
			return err
		}
	}
	return nil
}

// ofOutput tells whether a file with its final name belongs to the output of compaction at base, whose .log is still a .swap.
func ofOutput(there map[string]bool, base Offset, suffix string) bool {
	switch suffix {
	case logfile.IndexSuffix, logfile.TimeIndexSuffix, logfile.TxnIndexSuffix:
	default:
		return false
	}
	log := logfile.Name(base, logfile.LogSuffix)
	return there[log+logfile.SwapSuffix] && !there[log] && !there[logfile.Name(base, suffix)+logfile.SwapSuffix]
}
