package plan

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A Preview is a plan as a person confirms it. Its ID has all that Check needs, so nobody keeps a Preview while the person reads.
//
// A planner states the plan's terms with Of, Same, AtMost and About, always in the same order.
type Preview struct {
	ID    string `json:"id"`
	Lines []Line `json:"lines,omitempty"`
	// Obstacle is why the plan cannot be confirmed, or "".
	Obstacle string `json:"obstacle,omitempty"`

	topics, facts [sha256.Size]byte
	amounts       []amount
	// isLenient gives the amounts that grow by themselves more room.
	isLenient bool
}

// A Line is one or more sentences, and may have any character of a name.
type Line struct {
	Text string `json:"text"`
	Tone Tone   `json:"tone,omitempty"`
}

// A Tone says how much attention a Line needs.
type Tone string

// The tones.
const (
	Plain   Tone = ""
	Warning Tone = "warn"
	Loss    Tone = "bad"
)

// An amount measures some harm.
type amount struct {
	n     int64
	grows bool
}

// Sayf adds a line.
func (p *Preview) Sayf(tone Tone, format string, args ...any) {
	p.Lines = append(p.Lines, Line{fmt.Sprintf(format, args...), tone})
}

// Of ties the plan to a topic, so that it does not hold for a later one of the same name.
func (p *Preview) Of(topicID [16]byte) {
	p.topics = sha256.Sum256(append(p.topics[:], topicID[:]...))
	p.identify()
}

// Same states facts that must not change. They must not contain pointers.
func (p *Preview) Same(facts ...any) {
	p.facts = sha256.Sum256(fmt.Appendf(p.facts[:], "%#v", facts))
	p.identify()
}

// AtMost states an amount of harm that may shrink, but not grow.
func (p *Preview) AtMost(n int64) {
	p.amounts = append(p.amounts, amount{n: max(n, 0)})
	p.identify()
}

// About states an amount of harm that grows while clients work. It may grow by a hundredth.
func (p *Preview) About(n int64) {
	p.amounts = append(p.amounts, amount{n: max(n, 0), grows: true})
	p.identify()
}

// lenient lets the amounts of About double.
func (p *Preview) lenient() {
	p.isLenient = true
	p.identify()
}

// digestBytes is how much of each digest an ID has.
const digestBytes = 4

// identify sets the ID: the two digests, and then the limit of each amount, without the last ones that are 0.
func (p *Preview) identify() {
	p.ID = fmt.Sprintf("%x%x", p.topics[:digestBytes], p.facts[:digestBytes])
	for _, a := range p.amounts {
		limit := uint64(a.n)
		if a.grows && p.isLenient {
			limit *= 2
		} else if a.grows {
			limit += limit / 100
		}
		p.ID += fmt.Sprint("-", limit)
	}
	for strings.HasSuffix(p.ID, "-0") {
		p.ID = strings.TrimSuffix(p.ID, "-0")
	}
}

// ErrStale is in each error of Check.
var ErrStale = errors.New("the plan no longer holds")

// Check returns nil if a person who has confirmed the plan with an ID has thereby confirmed this one. keeps I9
//
// If an amount of About has outgrown its limit, the Preview then has a line that says so, and an ID with which the amount may double.
// So the next confirmation succeeds unless it takes longer than all that came before. keeps I10
func (p *Preview) Check(confirmed string) error {
	const digits = 2 * digestBytes
	digests, rest, _ := strings.Cut(confirmed, "-")
	switch {
	case len(digests) != 2*digits || digests[digits:] != p.ID[digits:2*digits]:
		return fmt.Errorf("%w, because the change or what it applies to is now different", ErrStale)
	case digests[:digits] != p.ID[:digits]:
		return fmt.Errorf("%w, because the topic was deleted and created again", ErrStale)
	}
	limits := strings.Split(rest, "-")
	var exceeded []amount
	for i, a := range p.amounts {
		if uint64(a.n) > limitAt(limits, i) {
			exceeded = append(exceeded, a)
		}
	}
	if len(exceeded) == 0 {
		return nil
	}
	if !p.isLenient && slices.ContainsFunc(exceeded, func(a amount) bool { return a.grows }) {
		p.lenient()
		p.Sayf(Warning, "These numbers are growing. If you confirm now, they may have become up to twice as high.")
	}
	return fmt.Errorf("%w, because the change would now do more than was shown", ErrStale)
}

// limitAt returns 0 for a limit that is missing or is no number.
func limitAt(limits []string, i int) uint64 {
	if i >= len(limits) {
		return 0
	}
	limit, err := strconv.ParseUint(limits[i], 10, 64)
	if err != nil {
		return 0
	}
	return limit
}
