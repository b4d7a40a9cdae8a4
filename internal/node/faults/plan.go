package faults

import (
	"slices"
	"time"
)

// A plan is what the faults that select a request do to it.
type plan struct {
	before, after time.Duration // the delays before and after the handler
	drop          bool          // the connection closes before the handler runs
	lose          bool          // the connection closes instead of the response

	owners map[part]*Injection // the fault that decides the outcome of each part; other parts are absent
	errors []*Injection        // the owners that answer with an error
	hit    []*Injection
}

// decide combines faults, oldest first, for the parts of a request. In a request that is not divisible, a fault that selects
// one part decides all. keeps I2, I3, I5
func decide(candidates []*Injection, parts []part, isDivisible bool) plan {
	p := plan{owners: map[part]*Injection{}}
	var applied []*Injection
	for _, i := range candidates {
		f := i.Fault
		if !slices.ContainsFunc(parts, f.selects) || (f.decides() && !p.claim(i, parts, isDivisible)) {
			continue
		}
		applied = append(applied, i)
		switch {
		case f.Disconnect && f.AfterHandling:
			p.lose = true
		case f.Disconnect:
			p.drop = true
		case f.Err != nil:
			p.errors = append(p.errors, i)
		}
	}
	for _, i := range applied {
		f := i.Fault
		neverHandled := p.drop && f.AfterHandling
		errorUnseen := (p.drop || p.lose) && slices.Contains(p.errors, i)
		if neverHandled || errorUnseen {
			continue
		}
		p.hit = append(p.hit, i)
		if f.AfterHandling {
			p.after += f.Delay
		} else {
			p.before += f.Delay
		}
	}
	return p
}

// claim makes a fault the owner of the parts that it selects and that have none. It reports whether there was such a part.
func (p *plan) claim(i *Injection, parts []part, isDivisible bool) (claimed bool) {
	for _, each := range parts {
		if p.owners[each] == nil && (i.Fault.selects(each) || !isDivisible) {
			p.owners[each], claimed = i, true
		}
	}
	return claimed
}

// errorOf returns the fault that answers a part with an error, or nil. A response may have finer parts than its request.
func (p *plan) errorOf(each part) *Injection {
	for _, named := range []part{each, {each.group, each.topic, noPartition}, {each.group, "", noPartition}} {
		if i := p.owners[named]; i != nil && !i.Fault.Disconnect {
			return i
		}
	}
	return nil
}

// handles reports whether the handler gets a part.
func (p *plan) handles(each part) bool {
	i := p.errorOf(each)
	return i == nil || i.Fault.AfterHandling
}
