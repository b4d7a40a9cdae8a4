package backup

import (
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

// replacementBytesMax bounds the memory of replacements. Beyond it, a record is not counted as replaced.
const replacementBytesMax = 64 << 20

// replacements counts the records that only the backup has, and for whose key the log has a later, committed record.
// In a compacted topic, restoring such records is harmless: they are no deleted values. The records must be added in offset order.
type replacements struct {
	count   int64
	waiting map[string]int64           // by key, the number of records for which no later one was seen yet
	open    map[int64]map[string]int64 // by producer id and key, those whose later record is in an open transaction
	bytes   int
}

func newReplacements() *replacements {
	return &replacements{waiting: map[string]int64{}, open: map[int64]map[string]int64{}}
}

// undecided reports whether further records of the log can raise the count.
func (p *replacements) undecided() bool { return len(p.waiting) > 0 || len(p.open) > 0 }

// addBackupOnly adds a record of the backup that the log no longer has.
func (p *replacements) addBackupOnly(in *transfer.RecordReader, r *record.Record) {
	if in.Control || r.Key == nil {
		return
	}
	if p.waiting[string(r.Key)] == 0 {
		if p.bytes > replacementBytesMax {
			return
		}
		p.bytes += len(r.Key) + leftoverOverhead
	}
	p.waiting[string(r.Key)]++
}

// addLogRecord adds a record or a transaction marker of the log.
func (p *replacements) addLogRecord(in *transfer.RecordReader, r *record.Record) {
	if in.Control {
		kind, err := record.ParseControlKey(r.Key)
		p.endTransaction(in.Producer, err == nil && kind == record.ControlCommit)
		return
	}
	records := p.waiting[string(r.Key)]
	if r.Key == nil || records == 0 {
		return
	}
	key := string(r.Key)
	delete(p.waiting, key)
	if in.Producer < 0 {
		p.replace(key, records)
		return
	}
	if p.open[in.Producer] == nil {
		p.open[in.Producer] = map[string]int64{}
	}
	p.open[in.Producer][key] += records
}

func (p *replacements) endTransaction(producer int64, committed bool) {
	for key, records := range p.open[producer] {
		if committed {
			p.replace(key, records)
		} else {
			p.waiting[key] += records
		}
	}
	delete(p.open, producer)
}

func (p *replacements) replace(key string, records int64) {
	p.count += records
	p.bytes -= len(key) + leftoverOverhead
}
