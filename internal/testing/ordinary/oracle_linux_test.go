package ordinary

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
)

// The tests of this file check the suite itself, and start no process.

// wantedInCI has each shape, and the shapes without which some parts test little.
var wantedInCI = []string{
	"nodes=1", "nodes=3", "nodes=6", "nodes=20", "replicas=1", "replicas=2", "replicas=3", "fsync=true", "fsync=false",
	"full-cards replicas=3", "tiering replicas=2|replicas=3", "kill-all fsync=false replicas=2|replicas=3", "memory-256m large-records",
}

func TestSeedsReachEachPartAndShape(t *testing.T) {
	var all []situation
	for seed := range uint64(longSeeds) {
		s := draw(seed)
		t.Log(s)
		if parsed, err := parseSituation(s.String()); err != nil || !reflect.DeepEqual(parsed, s) {
			t.Errorf("%q reads back as %q, with the error %v", s, parsed, err)
		}
		all = append(all, s)
	}
	reach := func(some []situation, pattern string) bool {
		return slices.ContainsFunc(some, func(s situation) bool { return s.matches(pattern) })
	}
	wanted := slices.Clone(wantedInCI)
	for _, p := range allParts() {
		wanted = append(wanted, p.name)
	}
	for _, pattern := range wanted {
		if !reach(all[:shortSeeds], pattern) || !reach(all[shortSeeds:], pattern) {
			t.Errorf("the seeds of CI, or the later ones, lack %q", pattern)
		}
	}
	var pairs int
	for _, condition := range conditions() {
		for _, operation := range operations() {
			if reach(all, condition.name+" "+operation.name) {
				pairs++
			}
		}
	}
	if possible := len(conditions()) * len(operations()); pairs < possible/2 {
		t.Errorf("the seeds have only %d of %d pairs of a condition and an operation", pairs, possible)
	}
}

func TestAWrongSituationNamesItsMistake(t *testing.T) {
	for text, want := range map[string]string{
		"kill-two":           `"kill-two": use seed=`,
		"nodes=many":         `"nodes=many"`,
		"nodes=1 replicas=3": "can have 1 to 1",
		"nodes=1 catch-up":   "catch-up does not fit",
	} {
		if _, err := parseSituation(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestTheManualHasEachPartAndFeature(t *testing.T) {
	page, err := os.ReadFile(golden.Root(t, "internal", "testing", "ordinary", "README.md"))
	must.Succeed(t, err)
	for _, p := range allParts() {
		for _, name := range append(p.needs, feature(p.name)) {
			if !strings.Contains(string(page), "`"+string(name)+"`") {
				t.Errorf("the page lacks %s", name)
			}
		}
	}
}

func TestJudge(t *testing.T) {
	run := func(gap int, more ...finding) outcome {
		return outcome{Findings: append(more, finding{Kind: gapSeconds, Subject: "client", Amount: gap})}
	}
	fired := finding{Kind: guardFired, Subject: "unfit", Amount: 1}
	known := finding{Kind: guardFired, Subject: "known", Amount: 1, known: "yes"}
	failed := run(0, finding{Kind: clientErrors, Subject: "client", Amount: 1})
	early := outcome{EndedEarly: true}
	thrice := func(o outcome) []outcome { return []outcome{o, o, o} }
	for name, c := range map[string]struct {
		tested, control []outcome
		want            string
	}{
		"a good run needs no control": {[]outcome{run(5)}, nil, ""},
		"nor does a guard":            {[]outcome{run(30, fired)}, nil, "guard: unfit"},
		"a gap as in the control":     {[]outcome{run(30)}, []outcome{run(25)}, ""},
		"an error as in the control":  {[]outcome{failed}, []outcome{failed}, ""},
		"a gap by chance":             {[]outcome{run(30), run(2)}, []outcome{run(1)}, ""},
		"a lucky control":             {[]outcome{run(30), run(30)}, []outcome{run(1), run(30)}, ""},
		"a control that does not end": {[]outcome{run(30)}, []outcome{early}, ""},
		"a later one clears nothing":  {thrice(failed), []outcome{run(0), early, run(0)}, "errors: client"},
		"nor does such a repetition":  {[]outcome{failed, early, failed}, thrice(run(0)), "errors: client"},
		"a longer gap":                {thrice(run(30)), thrice(run(1)), "gap in seconds: client"},
		"a new error":                 {thrice(failed), thrice(run(0)), "errors: client"},
		"a guard in a later run":      {[]outcome{run(30), run(0, fired)}, []outcome{run(1)}, "guard: unfit"},
		"a known failure alone":       {[]outcome{run(0, known)}, nil, "guard: known"},
		"which hides no other":        {thrice(run(30, known)), thrice(run(1)), "guard: known, gap in seconds: client"},
	} {
		t.Run(name, func(t *testing.T) {
			next := func(runs *[]outcome) func() outcome {
				return func() (o outcome) {
					if len(*runs) == 0 {
						t.Fatal("one run too many")
					}
					o, *runs = (*runs)[0], (*runs)[1:]
					return o
				}
			}
			var got []string
			for _, f := range judge(next(&c.tested), next(&c.control)) {
				got = append(got, f.name())
			}
			if left := len(c.tested) + len(c.control); strings.Join(got, ", ") != c.want || left > 0 {
				t.Errorf("got %q with %d runs left, want %q", got, left, c.want)
			}
		})
	}
}

func TestAKillExplainsOnlyTheFencingOfThatNode(t *testing.T) {
	killed := excuse{guards: ofKill, against: []*node{{id: 2}}}
	for line, want := range map[string]bool{
		`level=WARN msg="fenced a broker" broker=2 cause=silent guard=fence`:  true,
		`level=WARN msg="fenced a broker" broker=20 cause=silent guard=fence`: false,
		`level=WARN msg="a broker is unfit" broker=2 cause=slow guard=unfit`:  false,
	} {
		if firings := guard.InLog(line + "\n"); len(firings) != 1 || killed.covers(firings[0]) != want {
			t.Errorf("%s: got %v, want one firing for which the excuse says %t", line, firings, want)
		}
	}
	if (excuse{}).covers(guard.Firing{Guard: guard.Fence}) {
		t.Error("a fencing is excused outside any step")
	}
}

func TestAStaleNameExplainsOnlyVerdictsOnItsLinks(t *testing.T) {
	stale := excuse{unreachable: []*node{{id: 4}}}
	link := func(peer int32) metadata.Unfitness { return metadata.Unfitness{Cause: metadata.UnfitLink, Peer: peer} }
	for verdict, want := range map[fitness.Verdict]bool{
		{Broker: 4, Unfitness: link(1)}:  true,
		{Broker: 1, Unfitness: link(4)}:  true,
		{Broker: 1, Unfitness: link(40)}: false,

		{Broker: 4, Unfitness: metadata.Unfitness{Cause: metadata.UnfitFetches, Peer: 1}}: false,
	} {
		line := fmt.Sprintf(`level=WARN msg="a broker is unfit" broker=%d cause=%q guard=unfit`, verdict.Broker, verdict)
		if got := stale.covers(guard.Firing{Guard: guard.Unfit, Line: line}); got != want {
			t.Errorf("%s: the excuse says %t", line, got)
		}
	}
}

func TestWrongRecordsAreFound(t *testing.T) {
	one := rig.Record{Number: 1}
	for name, c := range map[string]struct {
		flow   flow
		stored map[rig.Record]int
		want   []kind
	}{
		"kept, beside one in flight": {flow{}, map[rig.Record]int{one: 1, {Number: 2}: 1}, nil},
		"lost":                       {flow{}, nil, []kind{wrongRecords}},
		"lost with acks=1":           {flow{mayLose: true}, nil, []kind{unreplicatedLost}},
		"repeated":                   {flow{}, map[rig.Record]int{one: 2}, []kind{wrongRecords}},
		"retried":                    {flow{mayRepeat: true}, map[rig.Record]int{one: 2}, nil},
		"aborted":                    {flow{}, map[rig.Record]int{one: 1, {Number: abortedNumber}: 1}, []kind{wrongRecords}},
	} {
		var got []kind
		for _, f := range c.flow.compare(map[rig.Record]bool{one: true}, c.stored) {
			got = append(got, f.Kind)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestASkipIsListedOnlyWithAllItsCauses(t *testing.T) {
	h := host{lacks: map[feature]error{java: errors.ErrUnsupported, delays: errors.ErrUnsupported}}
	for list, want := range map[string]bool{"": false, "java": false, "java,tun": true} {
		if listed, err := h.missing(must.Get(parseSituation("java distant-zone")), list); listed != want || err == nil {
			t.Errorf("%q: got %t and %v", list, listed, err)
		}
	}
	if _, err := h.missing(must.Get(parseSituation("kill-one")), ""); err != nil {
		t.Error(err)
	}
}

func TestKnownFailuresAreNarrow(t *testing.T) {
	for _, k := range knownFailures {
		if example, err := parseSituation(k.example); err != nil || !example.matches(k.in) {
			t.Errorf("%s: its example is no such situation (error: %v)", k.cause, err)
		}
		if must.Get(parseSituation("")).matches(k.in) {
			t.Errorf("%s: it applies to a plain cluster", k.cause)
		}
		if strings.Contains(strings.Join(slices.Concat(k.findings, k.effects), " "), string(wrongRecords)) {
			t.Errorf("%s: it excuses a loss", k.cause)
		}
	}
}

func TestAnEffectIsKnownOnlyBesideItsCause(t *testing.T) {
	failure := knownFailure{
		issue: 1, cause: "a needless verdict", example: "full-cards", in: "full-cards",
		findings: []string{"guard: unfit", "guard: controller-yield", "guard: self-demotion"},
		effects:  []string{"guard: handover", "guard: disconnect-clients", string(gapSeconds), string(unreplicatedLost)},
	}
	for _, c := range []struct {
		situation, guard string
		want             bool
	}{{"full-cards", "unfit", true}, {"full-cards", "fence", false}, {"slow-disk", "unfit", false}} {
		findings := []finding{{Kind: guardFired, Subject: c.guard, Amount: 1}, {Kind: gapSeconds}}
		failure.mark(must.Get(parseSituation(c.situation)), findings)
		if findings[0].isKnown() != c.want || findings[1].isKnown() != c.want {
			t.Errorf("%+v: got %#v", c, findings)
		}
	}
}

func TestAnOverloadExplainsOnlyUnresponsiveNodes(t *testing.T) {
	unfit, corrupt := finding{Kind: guardFired, Subject: "unfit"}, finding{Kind: guardFired, Subject: "log-corrupt"}
	for _, c := range []struct {
		outcome outcome
		want    bool
	}{
		{outcome{Overloaded: true, Findings: []finding{unfit}}, true},
		{outcome{Overloaded: true, Findings: []finding{unfit, corrupt}}, false},
		{outcome{Overloaded: true}, false},
		{outcome{Findings: []finding{unfit}}, false},
	} {
		if got := c.outcome.spoiledByOverload(); got != c.want {
			t.Errorf("%+v: got %t", c.outcome, got)
		}
	}
}
