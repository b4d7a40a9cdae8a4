package sharepartition

import "github.com/quire-log/quire/internal/coordinator/share"

// Letters are records whose dead letters are due.
type Letters struct {
	Range
	Rejected bool // false: they reached the delivery limit
}

// givenUp is the state of a record that is rejected or reaches the delivery limit. keeps I5
func (p *Partition) givenUp() int8 {
	if p.Config.DeadLetters {
		return share.Archiving
	}
	return share.Archived
}

// DeadLetters returns the records that are archiving, in offset order.
func (p *Partition) DeadLetters() (due []Letters) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == share.Archiving {
			due = append(due, Letters{r.Range, r.rejected})
		}
	}
	return due
}

// Archive completes the offsets below end in a result of DeadLetters.
func (p *Partition) Archive(due []Letters, end int64) {
	for _, l := range due {
		if l.First >= end {
			break
		}
		runs := p.span(l.First, min(l.Last, end-1))
		for i := range runs {
			p.settle(&runs[i], share.Archived)
		}
	}
	p.compact()
}
