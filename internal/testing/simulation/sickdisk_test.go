package simulation

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
)

// sickWithin bounds the time from when a disk hangs or slows down to its finding.
const sickWithin = 30 * time.Second

// The brokers are no controllers. A voter whose disk hangs may be fenced, and is then reported as down.
func TestSickDisksAreReportedByEveryBroker(t *testing.T) {
	scenario(t, func(c *cluster) {
		r := reportedCluster{cluster: c, brokers: []int32{A, B, C}, topics: []string{"t"}}
		expect := func(fault string, victim int32, kind findings.Kind, text string) {
			about := func(f admin.Finding) bool {
				return f.Kind == kind && f.Node != nil && *f.Node == victim && strings.Contains(f.Text, text)
			}
			for _, id := range r.brokers {
				r.awaitReport(id, sickWithin, fault, func(s admin.Status) bool { return slices.ContainsFunc(s.Findings, about) })
			}
			began := time.Now()
			if metrics := string(r.get(victim, "/metrics")); !strings.Contains(metrics, `kind="`+string(kind)+`",level=`) {
				r.t.Fatalf("REPORT: the metrics of node %d do not show %s", victim, fault)
			}
			if took := time.Since(began); took > answerWithin+r.net.roundTrips(20) {
				r.t.Fatalf("REPORT: with %s, a scrape of node %d took %v", fault, victim, took)
			}
		}
		healed := func(repair func()) {
			repair()
			r.heal()
			r.expectHealthy()
		}

		victim := r.leader(r.topics[0])
		repair := r.slowDown(hung, victim)
		expect("a hung disk", victim, findings.DiskUnavailable, "is stalled")
		healed(repair)

		victim = r.leader(r.topics[0])
		repair = r.slowDown(3*time.Second, victim)
		expect("a slow disk", victim, findings.DiskSlow, "is slow")
		healed(repair)

		victim = r.leader(r.topics[0])
		repair = r.breakDisk(victim, syscall.EDQUOT, 0, "write")
		if _, err := r.produce(victim, r.topics[0], plain, "x"); err == nil {
			r.t.Fatal("a disk beyond its quota took a write")
		}
		expect("a quota", victim, findings.DiskUnavailable, "refuses writes")
		healed(repair)
	})
}
