package patterns

import (
	"cmp"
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
	plain, wide [len(dialects)]atomic.Pointer[reading] // by target.plain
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
	plain := !slices.ContainsFunc(text, func(b byte) bool { return b < ' ' || b > '~' })
	var (
		earlier [len(dialects)]*reading
		failure error
		isRead  bool
	)
	for i := range dialects {
		r := p.reading(earlier[:i], plain, clock)
		earlier[i] = r
		switch {
		case errors.Is(r.err, errUnknownClass): // keeps I4
			return true, nil
		case r.matcher != nil:
			found, err := r.matcher.match(text, clock)
			if err == nil && found == wanted {
				return true, nil
			}
			isRead, failure = true, cmp.Or(err, failure)
		case !errors.Is(r.err, errSyntax):
			failure = cmp.Or(r.err, failure)
		}
	}
	if failure != nil {
		return false, fmt.Errorf("the pattern %#.200q %w", p.source, failure)
	}
	return !isRead, nil // keeps I4
}

// reading returns that of the dialect after the earlier ones. Most texts need only the first, and the later ones can be large.
func (p *Pattern) reading(earlier []*reading, plain bool, clock *Clock) *reading {
	kept := &p.wide[len(earlier)]
	if plain {
		kept = &p.plain[len(earlier)]
	}
	if r := kept.Load(); r != nil {
		return r
	}
	if !clock.read() {
		return &reading{err: errSlow}
	}
	d := dialects[len(earlier)]
	r := read(p.source, d, target{plain: plain}, earlier)
	if errors.Is(r.err, errNotLinear) { // keeps I2
		r = read(p.source, d, target{plain: plain, backtracks: true}, earlier)
	}
	clock.read()
	if p.set.keptBytes.Add(r.bytes) > keptBytesMax || !kept.CompareAndSwap(nil, r) {
		p.set.keptBytes.Add(-r.bytes)
	}
	return r
}

// A reading is the meaning of a pattern in one dialect. It has neither a matcher nor an error if an earlier dialect has the same.
type reading struct {
	matcher     matcher
	translation string
	bytes       int64
	err         error
}

func read(source string, d dialect, to target, earlier []*reading) *reading {
	if len(source) > SourceBytesMax {
		return &reading{err: errTooLarge}
	}
	translation, err := translate(source, d, to)
	if err != nil || slices.ContainsFunc(earlier, func(r *reading) bool { return r.matcher != nil && r.translation == translation }) {
		return &reading{err: err}
	}
	compile := compileLinear
	if to.backtracks {
		compile = compileBacktracking
	}
	m, bytes, err := compile(translation)
	return &reading{matcher: m, translation: translation, bytes: int64(bytes), err: err}
}
