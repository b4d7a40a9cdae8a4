package ordinary

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/guard"
)

// These are the guards that a step explains. None of them explains damage, a loss, or a refusal for memory.
var (
	// A new topic or leader refuses a batch, and so those behind it. Each situation has them.
	ofAnySituation = []guard.Guard{guard.RepeatedRefusal}
	// A broker keeps a replica that it has lost until it is sure that the others are whole. That may end long after the step.
	ofRemovedReplica = []guard.Guard{guard.Stray, guard.StrayRemoval}
	ofKill           = []guard.Guard{guard.Fence}
	// Voters that stop together cannot hand anything over, and leave the brokers without metadata.
	ofMissingQuorum = []guard.Guard{guard.Fence, guard.SelfDemotion, guard.DisconnectClients, guard.ISRShrink}
	ofStall         = append([]guard.Guard{guard.Unfit, guard.Handover, guard.ControllerYield}, ofMissingQuorum...)
	// Writes really wait for a full disk, so its node may lose its roles.
	ofFullDisk = append([]guard.Guard{guard.DiskFull, guard.Uncleanable}, ofStall...)
)

// An excuse says which guards a step explains.
type excuse struct {
	guards  []guard.Guard
	against []*node // nil is all
	// stops is whether the step stops nodes, which explains failed connections too.
	stops bool
	// unreachable are the nodes that requests wait for in vain. That explains a verdict on either end of their links, and its handovers.
	unreachable []*node
}

// namedBroker finds the broker against which a guard of the controller acts.
var namedBroker = regexp.MustCompile(` broker=(\d+) `)

// brokenLink finds both ends of the link that a verdict names.
var brokenLink = regexp.MustCompile(` broker=(\d+) cause="connections fail between it and broker (\d+)"`)

func hasAnyID(nodes []*node, ids ...string) bool {
	return slices.ContainsFunc(nodes, func(n *node) bool { return slices.Contains(ids, fmt.Sprint(n.id)) })
}

func (e excuse) covers(f guard.Firing) bool {
	if link := brokenLink.FindStringSubmatch(f.Line); link != nil && hasAnyID(e.unreachable, link[1:]...) {
		return true
	}
	if f.Guard == guard.Handover && len(e.unreachable) > 0 { // its line names no broker
		return true
	}
	if named := namedBroker.FindStringSubmatch(f.Line); named != nil && e.against != nil && !hasAnyID(e.against, named[1]) {
		return false
	}
	return slices.Contains(e.guards, f.Guard)
}

// explain runs a step, during which some guards may fire.
func (r *run) explain(e excuse, step func()) {
	r.judgeGuards()
	r.judgeErrors()
	r.excused = e
	step()
	r.judgeGuards()
	r.judgeErrors()
	r.excused = excuse{}
}

// evidence is how much of a node's log and counters has been judged.
type evidence struct {
	logBytes int
	counts   map[guard.Guard]int // of the current process
}

// judgeGuards notes the guards that have fired since the last call. During an upgrade, it judges only the binary under test.
// All applications of the suite are healthy, so it also notes any finding about one.
func (r *run) judgeGuards() (unexplained int) {
	// The counters come first, so that the log has the line of each counted firing. A scrape can take a second.
	series := make([]map[string]float64, len(r.all))
	var scrapes sync.WaitGroup
	for i, n := range r.all {
		scrapes.Go(func() { series[i] = r.scrapeIfUp(n) })
	}
	scrapes.Wait()
	for i, n := range r.all {
		for name := range series[i] {
			if strings.HasPrefix(name, "quire_application_finding{") {
				r.note(finding{Kind: falseAlarm, Subject: name, Amount: 1, Detail: n.name()})
			}
		}
		for _, f := range r.newFirings(n, countGuards(series[i])) {
			if n.binary == r.order.Nodes && !r.excused.covers(f) && !slices.Contains(r.excusedFromNow, f.Guard) {
				r.note(finding{Kind: guardFired, Subject: string(f.Guard), Amount: 1, Detail: n.name() + ": " + f.Line})
				unexplained++
			}
		}
	}
	return unexplained
}

// newFirings reads the log, which outlasts a kill and names the cause, and the counters, which have no rate limit.
func (r *run) newFirings(n *node, counts map[guard.Guard]int) []guard.Firing {
	text := r.ReadFile(n.log.Name())[n.judged.logBytes:]
	text = text[:strings.LastIndexByte(text, '\n')+1]
	n.judged.logBytes += len(text)
	firings := guard.InLog(text)
	for _, f := range firings {
		n.judged.counts[f.Guard]++
	}
	for g, count := range counts {
		if unlogged := count - n.judged.counts[g]; unlogged > 0 {
			firings = append(firings, guard.Firing{Guard: g, Line: fmt.Sprintf("its metrics count %d that its log lacks", unlogged)})
			n.judged.counts[g] = count
		}
	}
	return firings
}

// scraper is the name of the client that reads the metrics.
const scraper = "scrapes"

// scrapeIfUp returns nil for a node that is down, or has not finished its start.
func (r *run) scrapeIfUp(n *node) map[string]float64 {
	if n.process == nil || n.process.Exited() {
		return nil
	}
	series, err := n.scrape(r.Context())
	if err != nil {
		r.clients[scraper].Fail(err.Error())
		return nil
	}
	return series
}

func countGuards(series map[string]float64) map[guard.Guard]int {
	counts := map[guard.Guard]int{}
	for _, d := range guard.List {
		counts[d.Guard] = int(series[fmt.Sprintf("quire_guard_actions_total{guard=%q}", d.Guard)])
	}
	return counts
}

// scrape returns the value of each series, by its name with its labels.
func (n *node) scrape(ctx context.Context) (map[string]float64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.host.IP+":9644/metrics", nil)
	if err != nil {
		return nil, err
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 30 * time.Second}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err := errors.Join(err, unless(resp.StatusCode == http.StatusOK, "%s answers %s", n.name(), resp.Status)); err != nil {
		return nil, err
	}
	series := map[string]float64{}
	for line := range strings.Lines(string(text)) {
		if space := strings.LastIndexByte(line, ' '); space > 0 && line[0] != '#' {
			if series[line[:space]], err = strconv.ParseFloat(strings.TrimSpace(line[space:]), 64); err != nil {
				return nil, err
			}
		}
	}
	return series, nil
}
