package patterns

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"regexp/syntax"
	"time"

	"github.com/dlclark/regexp2/v2"
)

const (
	// instructionsMax bounds a program of Go's engine, which writes a repetition out.
	instructionsMax  = 20_000
	instructionBytes = 64
	// rangeBytes is what Go's engine needs for each range of each instruction, if it makes a pattern deterministic.
	rangeBytes    = 12
	copiedRanges  = 2000
	backtrackTime = 500 * time.Millisecond
	// backtrackSlots bounds the stack of a match, in integers.
	backtrackSlots = 1 << 20
)

var (
	errSlow = errors.New("takes too long")
	errDeep = errors.New("needs too much memory for this text")
)

type matcher interface {
	match(text []byte, clock *Clock) (bool, error)
}

type linear struct {
	compiled     *regexp.Regexp
	instructions int
}

func compileLinear(translation string) (_ matcher, bytes int, _ error) {
	tree, err := syntax.Parse(translation, syntax.Perl)
	if err != nil { // such as a count above 1,000
		return nil, 0, errNotLinear
	}
	instructions, ranges := sizeOf(tree)
	if instructions > instructionsMax {
		return nil, 0, errNotLinear
	}
	if ranges > copiedRanges { // Go leaves a pattern that begins with a group as it is. \p{L}{1,255} would take megabytes otherwise
		translation, ranges = "("+translation+")", 0
	}
	compiled, err := regexp.Compile(translation)
	if err != nil {
		return nil, 0, errNotLinear
	}
	return &linear{compiled, instructions}, instructions*instructionBytes + ranges*rangeBytes + 4*len(translation), nil
}

// sizeOf estimates the program of a pattern.
func sizeOf(tree *syntax.Regexp) (instructions, ranges int) {
	instructions, ranges = max(len(tree.Sub), 1), len(tree.Rune)/2
	if tree.Op == syntax.OpLiteral {
		instructions = len(tree.Rune)
	}
	for _, part := range tree.Sub {
		i, r := sizeOf(part)
		instructions, ranges = instructions+i, ranges+r
	}
	copies := max(tree.Min, tree.Max, 1)
	return instructions * copies, ranges * copies
}

func (m *linear) match(text []byte, clock *Clock) (bool, error) {
	if len(text) < workPerRead/m.instructions {
		if !clock.spend(len(text) * m.instructions) {
			return false, errSlow
		}
		return m.compiled.Match(text), nil
	}
	r := &timedReader{Reader: bytes.NewReader(text), clock: clock, workPerRune: m.instructions}
	found := m.compiled.MatchReader(r)
	return found, r.err
}

// A timedReader ends its text early once the clock has run out. That is the only way to stop Go's engine.
type timedReader struct {
	*bytes.Reader
	clock       *Clock
	workPerRune int
	err         error
}

func (r *timedReader) ReadRune() (_ rune, size int, _ error) {
	if !r.clock.spend(r.workPerRune) {
		r.err = errSlow
		return 0, 0, io.EOF
	}
	return r.Reader.ReadRune()
}

type backtracking struct{ compiled *regexp2.Regexp }

func compileBacktracking(translation string) (_ matcher, bytes int, _ error) {
	const bytesPerByte = 32
	compiled, err := compileBounded(translation)
	if err != nil {
		return nil, 0, errSyntax
	}
	compiled.MatchTimeout = backtrackTime
	return backtracking{compiled}, bytesPerByte * len(translation), nil
}

func compileBounded(translation string) (*regexp2.Regexp, error) {
	return regexp2.Compile(translation, regexp2.OptionMaxBacktrackingStackSize(backtrackSlots))
}

// match tries twice, because a stall of the process also ends an attempt. keeps I3
func (m backtracking) match(text []byte, clock *Clock) (bool, error) {
	for attempt := 0; attempt < 2 && clock.read(); attempt++ {
		found, err := m.compiled.MatchString(string(text))
		clock.read()
		if err == nil {
			return found, nil
		}
		if errors.Is(err, regexp2.ErrBacktrackingStackLimit) {
			return false, errDeep
		}
	}
	return false, errSlow
}
