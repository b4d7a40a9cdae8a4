package patterns

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
)

const (
	// SourceBytesMax bounds a pattern.
	SourceBytesMax = 16_384
	// keptBytesMax bounds the compiled patterns of a Set. Further ones are compiled for each match.
	keptBytesMax = 8 << 20
)

// A Set has the patterns of one schema. Its zero value is ready.
type Set struct{ keptBytes atomic.Int64 }

// A Pattern is compiled on its first use. It is safe for concurrent use.
type Pattern struct {
	source      string
	set         *Set
	plain, wide atomic.Pointer[readings] // by target.plain
}

// Add returns a pattern of the set.
func (s *Set) Add(source string) *Pattern { return &Pattern{source: source, set: s} }

func (p *Pattern) String() string { return p.source }

// InSome reports whether the pattern occurs in a text for at least one dialect. After an error, that is unknown. keeps I1
func (p *Pattern) InSome(text []byte, clock *Clock) (bool, error) {
	return p.anyGives(true, text, clock)
}

// InAll reports whether the pattern occurs in a text for every dialect that can read it. After an error, that is unknown. keeps I1
func (p *Pattern) InAll(text []byte, clock *Clock) (bool, error) {
	missed, err := p.anyGives(false, text, clock)
	return !missed, err
}

// anyGives goes on after an error, because a reading that matches can be quick where one that does not is slow.
func (p *Pattern) anyGives(wanted bool, text []byte, clock *Clock) (bool, error) {
	r := p.readingsFor(text, clock)
	if r.isUnknown { // keeps I4
		return true, nil
	}
	failure := r.err
	for _, m := range r.matchers {
		if found, err := m.match(text, clock); err != nil {
			failure = err
		} else if found == wanted {
			return true, nil
		}
	}
	if failure != nil {
		return false, fmt.Errorf("the pattern %#.200q %w", p.source, failure)
	}
	return false, nil
}

func (p *Pattern) readingsFor(text []byte, clock *Clock) *readings {
	plain := !slices.ContainsFunc(text, func(b byte) bool { return b < ' ' || b > '~' })
	kept := &p.wide
	if plain {
		kept = &p.plain
	}
	if r := kept.Load(); r != nil {
		return r
	}
	if !clock.read() {
		return &readings{err: errSlow}
	}
	r := read(p.source, plain)
	clock.read()
	if p.set.keptBytes.Add(r.bytes) > keptBytesMax || !kept.CompareAndSwap(nil, r) {
		p.set.keptBytes.Add(-r.bytes)
	}
	return r
}

// readings are the distinct meanings of a pattern.
type readings struct {
	matchers  []matcher
	bytes     int64
	isUnknown bool
	err       error // why one is missing
}

func read(source string, plain bool) *readings {
	if len(source) > SourceBytesMax {
		return &readings{err: errTooLarge}
	}
	r := &readings{}
	seen := map[string]bool{}
	for _, d := range dialects {
		err := r.add(source, d, target{plain: plain}, seen)
		if errors.Is(err, errNotLinear) { // keeps I2
			err = r.add(source, d, target{plain: plain, backtracks: true}, seen)
		}
		switch {
		case errors.Is(err, errUnknownClass):
			return &readings{isUnknown: true}
		case errors.Is(err, errTooLarge):
			r.err = err
		}
	}
	r.isUnknown = len(r.matchers) == 0 && r.err == nil
	return r
}

// add compiles a reading, unless its translation is among those seen.
func (r *readings) add(source string, d dialect, to target, seen map[string]bool) error {
	translation, err := translate(source, d, to)
	if err != nil || seen[translation] {
		return err
	}
	compile := compileLinear
	if to.backtracks {
		compile = compileBacktracking
	}
	m, bytes, err := compile(translation)
	if err == nil {
		r.matchers, r.bytes, seen[translation] = append(r.matchers, m), r.bytes+int64(bytes), true
	}
	return err
}
