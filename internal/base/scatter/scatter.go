// Package scatter asks several targets, such as brokers, at once.
//
//	I1  Gather returns one answer for each target, in their order: a target that failed is an error there, never left out
//	I2  a caller of a Pool never waits for the tasks of another
package scatter

import "sync"

// An Answer is what one target of Ask has answered, or why it has not.
type Answer[Target, Value any] struct {
	From  Target
	Value Value
	Err   error
}

// Pending are questions that are under way. Their owner must call Gather.
type Pending[Target, Value any] struct {
	answers []Answer[Target, Value]
	asking  sync.WaitGroup
}

// Ask calls ask for each target, such as a broker's id or address, in at most atOnce goroutines. It returns at once, so that the
// caller can work out its own share meanwhile. ask must bound its own time.
func Ask[Target, Value any](targets []Target, atOnce int, ask func(Target) (Value, error)) *Pending[Target, Value] {
	p := &Pending[Target, Value]{answers: make([]Answer[Target, Value], len(targets))}
	unasked := make(chan *Answer[Target, Value], len(targets))
	for i, target := range targets {
		p.answers[i].From = target
		unasked <- &p.answers[i]
	}
	close(unasked)
	for range min(atOnce, len(targets)) {
		p.asking.Go(func() {
			for a := range unasked {
				a.Value, a.Err = ask(a.From)
			}
		})
	}
	return p
}

// Gather waits for all answers. keeps I1
func (p *Pending[Target, Value]) Gather() []Answer[Target, Value] {
	p.asking.Wait()
	return p.answers
}
