package ordinary

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/guard"
)

type kind string

// These kinds of finding are wrong in any release.
const (
	guardFired   kind = "guard"
	falseAlarm   kind = "false alarm"
	nodeExited   kind = "exit"
	unfinished   kind = "unfinished"
	wrongRecords kind = "wrong records"
)

// These kinds are wrong if the control does better.
const (
	clientErrors     kind = "errors"
	gapSeconds       kind = "gap in seconds"
	unreplicatedLost kind = "lost with acks=1"
)

// A finding is something that a run has seen, and that may count against its binary.
type finding struct {
	Kind    kind
	Subject string // a guard, a step or a client
	Amount  int
	Detail  string // of the first time
	known   string // the known failure that it is
}

func (f finding) isKnown() bool { return f.known != "" }

func (f finding) name() string { return fmt.Sprintf("%s: %s", f.Kind, f.Subject) }

func (f finding) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s (%d) %s", f.name(), f.Amount, f.Detail))
}

func (f finding) sameAs(other finding) bool { return f.name() == other.name() }

func (f finding) needsControl() bool {
	return f.Kind == clientErrors || f.Kind == gapSeconds || f.Kind == unreplicatedLost
}

// gapSlackSeconds is above the 5 s for which franz-go keeps outdated metadata, or not, by chance.
const gapSlackSeconds = 7

// exceeds reports whether the finding is worse than the control's amount, by more than two runs of one binary differ.
func (f finding) exceeds(control int) bool {
	if f.Kind == gapSeconds {
		return f.Amount > control+control/2+gapSlackSeconds
	}
	return f.Amount > 3*control
}

// An outcome is the result of a run.
type outcome struct {
	Findings []finding
	// EndedEarly is whether the run ended before all errors and gaps were judged.
	EndedEarly bool
	// Overloaded is whether the machine stood still, or lacked CPU time.
	Overloaded bool
}

func (o outcome) amountOf(f finding) int {
	if i := slices.IndexFunc(o.Findings, f.sameAs); i >= 0 {
		return o.Findings[i].Amount
	}
	return 0
}

// wrong returns the findings that need no control.
func (o outcome) wrong() []finding {
	return slices.DeleteFunc(slices.Clone(o.Findings), finding.needsControl)
}

// spoiledByOverload reports whether the run would fail only for guards that an overload of the machine explains.
func (o outcome) spoiledByOverload() bool {
	wrong := slices.DeleteFunc(o.wrong(), finding.isKnown)
	hasOtherCause := func(f finding) bool { return f.Kind != guardFired || !slices.Contains(ofStall, guard.Guard(f.Subject)) }
	return o.Overloaded && len(wrong) > 0 && !slices.ContainsFunc(wrong, hasOtherCause)
}

// comparisons is how many runs of each binary it takes to call one worse. Fewer are enough to clear it.
const comparisons = 3

// judge returns what counts against a binary. Known failures come first, and hide nothing else.
func judge(tested, control func() outcome) []finding {
	var known []finding
	withoutKnown := func() (rest outcome) {
		o := tested()
		rest.EndedEarly = o.EndedEarly
		for _, f := range o.Findings {
			switch {
			case !f.isKnown():
				rest.Findings = append(rest.Findings, f)
			case f.exceeds(0) && !slices.ContainsFunc(known, f.sameAs):
				known = append(known, f)
			}
		}
		return rest
	}
	others := compareRuns(withoutKnown, control)
	return append(known, others...)
}

// compareRuns runs the control only if a client has fared badly, and nothing else is wrong.
// A client has fared worse if its best run exceeds the worst one of the control.
func compareRuns(tested, control func() outcome) []finding {
	first := tested()
	if wrong := first.wrong(); len(wrong) > 0 {
		return wrong
	}
	if first.EndedEarly { // for a known failure
		return nil
	}
	suspects, worstControl := slices.Clone(first.Findings), map[string]int{}
	anyRemains := func() bool {
		suspects = slices.DeleteFunc(suspects, func(f finding) bool { return !f.exceeds(worstControl[f.name()]) })
		return len(suspects) > 0
	}
	for round := 1; round <= comparisons && anyRemains(); round++ {
		theirs := control()
		if theirs.EndedEarly && round == 1 { // its clients have fared worse than any gap or error
			return nil
		}
		for _, f := range suspects {
			worstControl[f.name()] = max(worstControl[f.name()], theirs.amountOf(f))
		}
		if !anyRemains() || round == comparisons {
			break
		}
		again := tested()
		if wrong := again.wrong(); len(wrong) > 0 {
			return wrong
		}
		if again.EndedEarly {
			continue
		}
		for i, f := range suspects {
			suspects[i].Amount = min(f.Amount, again.amountOf(f))
		}
	}
	for i, f := range suspects {
		suspects[i].Detail = fmt.Sprintf("against at most %d in the control. %s", worstControl[f.name()], f.Detail)
	}
	return suspects
}
