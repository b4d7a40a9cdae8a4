package backup

import "github.com/quire-log/quire/internal/record"

// replacementBytesMax bounds the memory of replacements. Beyond it, a record is not counted as replaced.
const replacementBytesMax = 64 << 20

// replacements counts the records that only the backup has, and for whose key the log has a later, committed record.
// In a compacted topic, a restore loses nothing by them and brings nothing back. It takes all records in offset order.
type replacements struct {
	count   int64
	waiting map[string]int64           // the records without a later one so far, by key
	open    map[int64]map[string]int64 // those whose later record is in a transaction, by producer until its marker
	bytes   int
}

func newReplacements() *replacements {
	return &replacements{waiting: map[string]int64{}, open: map[int64]map[string]int64{}}
}

// undecided reports whether further records of the log can raise the count.
func (p *replacements) undecided() bool { return len(p.waiting) > 0 || len(p.open) > 0 }

// onlyInBackup takes a record that the log no longer has.
func (p *replacements) onlyInBackup(in *recordReader, r *record.Record) {
	if in.control || r.Key == nil {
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

// inLog takes a record or marker of the log.
func (p *replacements) inLog(in *recordReader, r *record.Record) {
	if in.control {
		kind, err := record.ParseControlKey(r.Key)
		p.endTransaction(in.producer, err == nil && kind == record.ControlCommit)
		return
	}
	records := p.waiting[string(r.Key)]
	if r.Key == nil || records == 0 {
		return
	}
	key := string(r.Key)
	delete(p.waiting, key)
	if in.producer < 0 {
		p.replace(key, records)
		return
	}
	if p.open[in.producer] == nil {
		p.open[in.producer] = map[string]int64{}
	}
	p.open[in.producer][key] += records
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
