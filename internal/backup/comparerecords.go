package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

// compareRecords compares the records of the backup and of the log below backupEnd. A record that only the backup has may have been
// replaced by a later one. To find that one, compareRecords calls extend, which lets log read on to the current high watermark.
func compareRecords(
	ctx context.Context, backup, log *transfer.RecordReader, backupEnd int64, compacted bool, extend func() (int64, error),
) (Comparison, error) {
	result := Comparison{Outcome: Equal}
	var removed int64
	backupOnly := leftovers{offsets: map[string]record.Offset{}, open: map[int64][]leftover{}}
	replaced := newReplacements()
	live, err := log.Next(ctx)
	for err == nil {
		var saved *record.Record
		saved, err = backup.Next(ctx)
		if saved == nil {
			break
		}
		if live != nil && live.Offset < saved.Offset {
			break
		}
		inLog := live != nil && live.Offset == saved.Offset
		backupOnly.add(backup, saved, inLog)
		if !inLog {
			removed++
			if compacted {
				replaced.addBackupOnly(backup, saved)
			}
			continue
		}
		sameKind := backup.Control == log.Control && (backup.Producer < 0) == (log.Producer < 0)
		if !sameKind || !transfer.SameRecord(saved, live) {
			return comparisonOf(Different, "the log has another record at offset %d", live.Offset), nil
		}
		result.Records++
		replaced.addLogRecord(log, live)
		live, err = log.Next(ctx)
	}
	if err != nil {
		return Comparison{}, err
	}
	if live != nil && int64(live.Offset) < backupEnd {
		return comparisonOf(Different, "the backup lacks the record at offset %d", live.Offset), nil
	}
	backupOnly.abortOpen()
	logEnd, err := extend()
	if err == nil && live == nil {
		live, err = log.Next(ctx)
	}
	if err != nil {
		return Comparison{}, err
	}
	// A later record with the same key explains why the log lacks a value. After a gap in the offsets nothing is certain,
	// because that later record may have been removed too.
	next := backupEnd
	for len(backupOnly.offsets) > 0 && live != nil && int64(live.Offset) == next {
		if !log.Control {
			delete(backupOnly.offsets, string(live.Key))
		}
		replaced.addLogRecord(log, live)
		next++
		live, err = log.Next(ctx)
		if err != nil {
			return Comparison{}, err
		}
	}
	readWithoutGap := next == logEnd
	if len(backupOnly.offsets) > 0 && readWithoutGap {
		first := slices.Min(slices.Collect(maps.Values(backupOnly.offsets)))
		return comparisonOf(Different,
			"a restore would bring back values that the log has deleted, aborted or erased, such as that at offset %d", first), nil
	}
	for live != nil && replaced.undecided() {
		replaced.addLogRecord(log, live)
		live, err = log.Next(ctx)
		if err != nil {
			return Comparison{}, err
		}
	}
	result.Replaced = replaced.count
	if unexplained := removed - replaced.count; unexplained > 0 {
		result.Outcome = Removed
		result.Detail = fmt.Sprintf("compaction or erasure has removed %d of its records from the log", unexplained)
	}
	return result, nil
}

// leftoverBytesMax bounds the memory of leftovers. Further records that only the backup has count as removed, without a check.
const leftoverBytesMax = 256 << 20

// leftovers are the values that only the backup has, and that no later record of the backup replaces or aborts.
type leftovers struct {
	offsets map[string]record.Offset // by key
	open    map[int64][]leftover     // the values of open transactions, by producer id
	bytes   int
}

type leftover struct {
	key    string
	offset record.Offset
}

const leftoverOverhead = 64

// add must be called for each record of the backup, in offset order. inLog says whether the log has the record too.
func (l *leftovers) add(in *transfer.RecordReader, r *record.Record, inLog bool) {
	if in.Control {
		kind, err := record.ParseControlKey(r.Key)
		committed := err == nil && kind == record.ControlCommit
		for _, o := range l.open[in.Producer] {
			if at, current := l.offsets[o.key]; current && at == o.offset && !committed {
				l.forget(o.key)
			}
			l.bytes -= leftoverOverhead
		}
		delete(l.open, in.Producer)
		return
	}
	l.forget(string(r.Key))
	if inLog || r.Key == nil || r.Value == nil || l.bytes > leftoverBytesMax {
		return
	}
	key := string(r.Key)
	l.offsets[key] = r.Offset
	l.bytes += len(key) + leftoverOverhead
	if in.Producer >= 0 {
		l.open[in.Producer] = append(l.open[in.Producer], leftover{key, r.Offset})
		l.bytes += leftoverOverhead
	}
}

func (l *leftovers) forget(key string) {
	if _, known := l.offsets[key]; known {
		delete(l.offsets, key)
		l.bytes -= len(key) + leftoverOverhead
	}
}

// abortOpen forgets the transactions that have no marker in the backup, since a restore aborts them.
func (l *leftovers) abortOpen() {
	for _, records := range l.open {
		for _, o := range records {
			if l.offsets[o.key] == o.offset {
				l.forget(o.key)
			}
		}
	}
}
